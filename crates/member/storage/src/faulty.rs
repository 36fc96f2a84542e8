//! Fault injection: wraps a directory, and makes chosen writes, resizes and syncs fail.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::directory::Directory;
use crate::file::{File, FileError};
use crate::memory::Random;

/// A fault of one call that changes a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The call fails and does nothing.
    Fail,
    /// A write stores only this many bytes, then fails. Any other call just fails.
    Torn(usize),
    /// The call returns success but does nothing, as on a disk that silently loses writes.
    Ignore,
    /// A write flips one of its bits, chosen by this number. Any other call succeeds.
    Flip(u64),
    /// The call fails for lack of space, and does nothing.
    NoSpace,
}

/// The calls that fail. Writes, changes of length and syncs are counted together, from 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// The faults, by the number of the call.
    pub calls: BTreeMap<u64, Fault>,
    /// The size of the disk: all files together cannot grow beyond it.
    pub capacity: Option<u64>,
    /// Whether a file grows only if its size fits when rounded up to a power of two, and to at
    /// least a MiB, as in Chromium.
    pub rounds_up: bool,
    /// Whether all syncs return success and do nothing.
    pub lies: bool,
}

impl Faults {
    /// Random faults from a seed. Each of the first `calls` calls gets a fault with probability
    /// 1/`one_in`. `with_silent` adds the silent faults [`Fault::Ignore`] and [`Fault::Flip`].
    #[must_use]
    pub fn random(seed: u64, calls: u64, one_in: u64, with_silent: bool) -> Self {
        let mut random = Random(seed);
        let mut faults = Self::default();
        for call in 0..calls {
            if !random.next().is_multiple_of(one_in.max(1)) {
                continue;
            }
            let size = random.next();
            let fault = match random.next() % if with_silent { 5 } else { 3 } {
                0 => Fault::Fail,
                1 => Fault::Torn((size % 4096) as usize),
                2 => Fault::NoSpace,
                3 => Fault::Ignore,
                _ => Fault::Flip(size),
            };
            faults.calls.insert(call, fault);
        }
        faults
    }
}

/// Any directory, on a disk with faults. A clone is another handle to the same disk.
#[derive(Clone, Debug)]
pub struct FaultyDirectory<D> {
    directory: D,
    disk: Disk,
}

/// A file on a disk with faults.
#[derive(Clone, Debug)]
pub struct Faulty<F> {
    file: F,
    name: String,
    disk: Disk,
}

#[derive(Clone, Debug, Default)]
struct Disk(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    faults: Faults,
    calls: u64,
    read_bytes: u64,
    /// Whether the process that has the files open has ended.
    has_ended: bool,
    lengths: BTreeMap<String, u64>,
}

impl<D: Directory> FaultyDirectory<D> {
    /// A directory on a disk with these faults.
    #[must_use]
    pub fn new(directory: D, faults: Faults) -> Self {
        let disk = Disk::default();
        disk.state().faults = faults;
        Self { directory, disk }
    }

    /// Replaces the faults. The count of calls continues.
    pub fn set(&self, faults: Faults) {
        self.disk.state().faults = faults;
    }

    /// The faults that have not happened yet.
    #[must_use]
    pub fn faults(&self) -> Faults {
        self.disk.state().faults.clone()
    }

    /// Adds a fault for the next call.
    pub fn next(&self, fault: Fault) {
        let mut state = self.disk.state();
        let call = state.calls;
        state.faults.calls.insert(call, fault);
    }

    /// Sets the size of the disk; `None` removes the limit.
    pub fn set_capacity(&self, capacity: Option<u64>) {
        self.disk.state().faults.capacity = capacity;
    }

    /// Simulates the exit of the process: its later reads, writes and syncs fail without effect.
    pub fn end(&self) {
        self.disk.state().has_ended = true;
    }

    /// The number of writes, resizes and syncs so far.
    #[must_use]
    pub fn calls(&self) -> u64 {
        self.disk.state().calls
    }

    /// The number of bytes that were read from the files.
    #[must_use]
    pub fn read_bytes(&self) -> u64 {
        self.disk.state().read_bytes
    }

    /// The size of all files that were opened.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.disk.state().used()
    }

    /// The directory without its faults.
    #[must_use]
    pub fn inner(&self) -> &D {
        &self.directory
    }

    /// Fails on a full disk, unless the file exists already.
    fn check_space_for(&self, name: &str) -> Result<(), FileError> {
        let state = self.disk.state();
        let is_full = state.faults.capacity.is_some_and(|capacity| state.used() >= capacity);
        match is_full && !self.directory.names()?.iter().any(|known| known == name) {
            true => Err(full()),
            false => Ok(()),
        }
    }
}

impl<D: Directory> Directory for FaultyDirectory<D> {
    type File = Faulty<D::File>;

    fn names(&self) -> Result<Vec<String>, FileError> {
        self.directory.names()
    }

    fn open(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        self.check_space_for(name)?;
        let Some(file) = self.directory.open(name)? else { return Ok(None) };
        let (name, disk) = (name.to_string(), self.disk.clone());
        disk.state().lengths.insert(name.clone(), file.len()?);
        Ok(Some(Faulty { file, name, disk }))
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        self.disk.state().lengths.remove(name);
        self.directory.remove(name)
    }
}

impl Disk {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn check_running(&self) -> Result<(), FileError> {
        match self.has_ended {
            true => Err(FileError::other("the process has ended (injected)")),
            false => Ok(()),
        }
    }

    fn used(&self) -> u64 {
        self.lengths.values().sum()
    }
}

impl<F: File> Faulty<F> {
    /// Counts a call that may grow the file to `length`, and returns the fault to inject.
    fn count(&self, length: u64) -> Result<Option<Fault>, FileError> {
        let mut state = self.disk.state();
        state.check_running()?;
        let call = state.calls;
        state.calls += 1;
        let old = state.lengths.get(&self.name).copied().unwrap_or_default();
        let rounded = || length.max(1 << 20).next_power_of_two();
        let grown = state.used() - old + if state.faults.rounds_up { rounded() } else { length };
        if length > old && state.faults.capacity.is_some_and(|capacity| grown > capacity) {
            return Err(full());
        }
        match state.faults.calls.remove(&call) {
            Some(Fault::Fail) => Err(failed()),
            Some(Fault::NoSpace) => Err(full()),
            fault => Ok(fault),
        }
    }

    /// Records the file's length for the disk's capacity check.
    fn record_length(&self) {
        if let (Ok(length), Some(known)) =
            (self.file.len(), self.disk.state().lengths.get_mut(&self.name))
        {
            *known = length;
        }
    }
}

fn failed() -> FileError {
    FileError::other("input/output error (injected)")
}

fn full() -> FileError {
    FileError::no_space("the disk is full (injected)")
}

impl<F: File> File for Faulty<F> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        self.disk.state().check_running()?;
        self.disk.state().read_bytes += into.len() as u64;
        self.file.read_at(at, into)
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        let written = match self.count(at.saturating_add(bytes.len() as u64))? {
            Some(Fault::Ignore) => Ok(()),
            Some(Fault::Torn(kept)) => {
                self.file.write_at(at, &bytes[..kept.min(bytes.len())])?;
                Err(failed())
            }
            Some(Fault::Flip(bit)) if !bytes.is_empty() => {
                let mut flipped = bytes.to_vec();
                flipped[bit as usize / 8 % bytes.len()] ^= 1 << (bit % 8);
                self.file.write_at(at, &flipped)
            }
            _ => self.file.write_at(at, bytes),
        };
        self.record_length();
        written
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        let set = match self.count(length)? {
            Some(Fault::Ignore) => Ok(()),
            Some(Fault::Torn(_)) => Err(failed()),
            _ => self.file.set_len(length),
        };
        self.record_length();
        set
    }

    fn len(&self) -> Result<u64, FileError> {
        self.file.len()
    }

    fn sync(&self) -> Result<(), FileError> {
        match self.count(0)? {
            Some(Fault::Ignore) => Ok(()),
            Some(Fault::Torn(_)) => Err(failed()),
            _ if self.disk.state().faults.lies => Ok(()),
            _ => self.file.sync(),
        }
    }
}
