//! A file that is written in bulk, and that is of no use unless it is complete: a backup, or the
//! store of a restore. Its writer waits neither for the system's calls nor for the disk.
//!
//! ```text
//!  pages in any order ─► batch ─► one thread writes runs of adjacent pages ─► another syncs them
//! ```

use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, JoinHandle};

use storage::{File, FileError, WriteSet};

/// The fewest bytes that a sync begins to write.
const BATCH_BYTES_MIN: usize = 512 * 1024;

/// A thread that syncs a file while it is being written, so that the last sync has little to do.
pub(crate) struct Syncer<E> {
    requests: SyncSender<()>,
    thread: JoinHandle<Result<(), E>>,
}

impl<E: Send + 'static> Syncer<E> {
    pub(crate) fn start(
        sync: impl Fn() -> Result<(), E> + Send + 'static,
    ) -> std::io::Result<Self> {
        let (requests, queue) = sync_channel(1);
        let work = move || queue.iter().try_for_each(|()| sync());
        Ok(Self { requests, thread: Builder::new().name("sync".into()).spawn(work)? })
    }

    /// Asks for a sync, and does not wait for it.
    pub(crate) fn request(&self) {
        // This fails if a sync is due anyway, or one has failed, which `finish` reports.
        let _ = self.requests.try_send(());
    }

    /// Syncs all that was written. Fails if any sync has failed: the system reports that only once.
    pub(crate) fn finish(self) -> Result<(), E> {
        self.request();
        drop(self.requests);
        self.thread.join().expect("a sync does not panic")
    }
}

/// A file whose [`File::sync`] only begins to write. **Nothing is durable before
/// [`finish`](Self::finish).** Clones share the file.
pub(crate) struct WriteBehind<F> {
    file: Arc<F>,
    state: Arc<Mutex<State>>,
}

impl<F> Clone for WriteBehind<F> {
    fn clone(&self) -> Self {
        Self { file: self.file.clone(), state: self.state.clone() }
    }
}

type Writer = JoinHandle<Result<(), FileError>>;

struct State {
    pending: WriteSet,
    /// The batch that a thread is writing.
    writing: Option<(Arc<WriteSet>, Writer)>,
    /// `None` once the file is finished.
    syncer: Option<Syncer<FileError>>,
    /// The first error of a write. All later calls fail with it.
    written: Result<(), FileError>,
}

impl State {
    /// Waits for the batch that is being written.
    fn wait(&mut self) -> Result<(), FileError> {
        if let Some((_, thread)) = self.writing.take() {
            self.written = thread.join().expect("a write does not panic");
            self.syncer.iter().for_each(Syncer::request);
        }
        self.written.clone()
    }
}

impl Drop for State {
    fn drop(&mut self) {
        // The caller may remove the file next, or write it anew. It has its own error already.
        let _ = self.wait();
    }
}

impl<F: File + Send + Sync + 'static> WriteBehind<F> {
    pub(crate) fn new(file: F) -> Result<Self, FileError> {
        let file = Arc::new(file);
        let synced = file.clone();
        let syncer = Some(Syncer::start(move || synced.sync()).map_err(|error| no_thread(&error))?);
        let state = State { pending: WriteSet::default(), writing: None, syncer, written: Ok(()) };
        Ok(Self { file, state: Arc::new(Mutex::new(state)) })
    }

    /// Makes all writes durable.
    pub(crate) fn finish(self) -> Result<(), FileError> {
        let mut state = self.state();
        self.write_all(&mut state)?;
        state.syncer.take().map_or_else(|| self.file.sync(), Syncer::finish)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins to write the pending batch, once the one before it is written.
    fn begin_writing(&self, state: &mut State) -> Result<(), FileError> {
        state.wait()?;
        if state.pending.bytes() > 0 {
            let (batch, file) = (Arc::new(std::mem::take(&mut state.pending)), self.file.clone());
            let written = batch.clone();
            let write = move || written.for_each_run(|at, run| file.write_at(at, run));
            match Builder::new().name("write".into()).spawn(write) {
                Ok(thread) => state.writing = Some((batch, thread)),
                Err(error) => state.written = Err(no_thread(&error)),
            }
        }
        state.written.clone()
    }

    fn write_all(&self, state: &mut State) -> Result<(), FileError> {
        self.begin_writing(state)?;
        state.wait()
    }
}

fn no_thread(error: &std::io::Error) -> FileError {
    FileError::other(format!("a thread cannot be started: {error}"))
}

impl<F: File + Send + Sync + 'static> File for WriteBehind<F> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        let mut state = self.state();
        state.written.clone()?;
        match state.pending.read(at, into).or_else(|| state.writing.as_ref()?.0.read(at, into)) {
            Some(true) => return Ok(into.len()),
            Some(false) => self.write_all(&mut state)?,
            None => {}
        }
        self.file.read_at(at, into)
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        let mut state = self.state();
        while !state.pending.add(at, bytes) {
            self.begin_writing(&mut state)?;
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        self.write_all(&mut self.state())?;
        self.file.set_len(length)
    }

    fn len(&self) -> Result<u64, FileError> {
        self.write_all(&mut self.state())?;
        self.file.len()
    }

    fn sync(&self) -> Result<(), FileError> {
        let mut state = self.state();
        // A commit ends with further syncs of only its header, which must not wait for its pages.
        match state.pending.bytes() >= BATCH_BYTES_MIN {
            true => self.begin_writing(&mut state),
            false => state.written.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::{Crash, Directory as _, Faults, FaultyDirectory, MemDirectory};

    use super::*;

    #[test]
    fn reads_see_all_writes_and_the_finished_file_survives_a_crash() {
        let directory = MemDirectory::new();
        let file = WriteBehind::new(directory.open("file").unwrap().unwrap()).unwrap();
        let model = storage::testing::write_and_read_at_random(&file);
        file.finish().unwrap();
        directory.crash(Crash::Lose);
        assert!(directory.image()["file"] == model);
    }

    #[test]
    fn a_write_that_fails_behind_its_caller_fails_the_file() {
        let faults = Faults { capacity: Some(1000), ..Faults::default() };
        let directory = FaultyDirectory::new(MemDirectory::new(), faults);
        let file = WriteBehind::new(directory.open("file").unwrap().unwrap()).unwrap();
        file.write_at(0, &vec![1; BATCH_BYTES_MIN]).and_then(|()| file.sync()).unwrap();
        assert!(file.len().is_err() && file.finish().is_err());
    }

    #[test]
    fn an_early_sync_that_fails_is_reported_at_the_end() {
        let is_first = std::sync::atomic::AtomicBool::new(true);
        let sync = move || match is_first.swap(false, std::sync::atomic::Ordering::Relaxed) {
            true => Err("lost"),
            false => Ok(()),
        };
        let syncer = Syncer::start(sync).unwrap();
        syncer.request();
        assert_eq!(syncer.finish(), Err("lost"));
    }
}
