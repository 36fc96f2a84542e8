//! Runs golden scripts: commands for a write-ahead log in memory, with crashes and disk faults.
//!
//! * `open [id=N] [chunk=N] [reserve=N] [segment=N]` opens the log (again), `close` closes it.
//!   `append RECORD…` and its records are as in [`wal::testing`]; `sync`; `status`; `files`.
//! * `crash lose`, `crash keep`, `crash keep=N` (bytes) and `crash scatter=SEED` simulate a crash
//!   of the machine, which also closes the log.
//! * `fault fail|no-space|ignore|torn=N|flip=N` injects a fault into the next call to a file.
//!   `capacity N|none` sets the size of the disk.
//! * `flip at=N [bit=N] [file=NAME]` flips a bit in the last file, or in the named file.
//!   `set_len N` resizes the last file. `make NAME` creates a file, and `lose NAME` removes it.
//! * `look` preallocates the log's spare space again, as a member does periodically on a full disk.

use std::error::Error;
use std::fmt::Write as _;

use goldenscript::{ArgumentConsumer, Command, Context, Runner};
use mvcc::{KeyVersion, Revision};

use crate::tables::{SUMMARY_KEY, attached_key, row_key, seal, seal_version, version_key};
use crate::{
    Crash, Directory as _, Fault, Faults, FaultyDirectory, File as _, Log, LogOptions,
    MemDirectory, MemFile,
};

type Outcome<T> = Result<T, Box<dyn Error>>;

/// All scripts by name, with their expected output. They are embedded for tests without file
/// access.
pub const SCRIPTS: &[(&str, &str)] = &[
    ("corrupt", include_str!("../tests/scripts/corrupt")),
    ("create", include_str!("../tests/scripts/create")),
    ("durable", include_str!("../tests/scripts/durable")),
    ("fail", include_str!("../tests/scripts/fail")),
    ("full", include_str!("../tests/scripts/full")),
    ("preallocate", include_str!("../tests/scripts/preallocate")),
    ("reserve", include_str!("../tests/scripts/reserve")),
    ("reserve_next", include_str!("../tests/scripts/reserve_next")),
    ("segments", include_str!("../tests/scripts/segments")),
];

/// A sample entry of each table in a store file: the table's name, and the encoded key and value.
#[must_use]
pub fn entries() -> [(&'static str, Vec<u8>); 4] {
    let at = Revision { main: 1, sub: 2 };
    let (row, version) = (row_key(at), version_key(b"k", at));
    let attached = attached_key(3, b"k", at);
    let create_and_version = KeyVersion { at, create: 4, version: 5 };
    [
        ("rows", [&row[..], &seal(&row, b"row")].concat()),
        ("marks", [&version[..], &seal_version(&version, create_and_version)].concat()),
        ("attached", [&attached[..], &seal(&attached, &[])].concat()),
        ("about", [SUMMARY_KEY, &seal(SUMMARY_KEY, b"summary")].concat()),
    ]
}

/// Runs a script. Returns it with its current output.
///
/// # Panics
/// If the script itself does not parse, or a command fails that is not expected to.
#[must_use]
pub fn run(script: &str) -> String {
    let mut runner = Script::new();
    goldenscript::generate(&mut runner, script).unwrap_or_else(|error| panic!("{error}"))
}

struct Script {
    directory: FaultyDirectory<MemDirectory>,
    log: Option<Log<FaultyDirectory<MemDirectory>>>,
}

impl Script {
    fn new() -> Self {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        Self { directory, log: None }
    }

    fn log(&mut self) -> Outcome<&mut Log<FaultyDirectory<MemDirectory>>> {
        Ok(self.log.as_mut().ok_or("the log is not open")?)
    }

    fn open(&mut self, args: &mut ArgumentConsumer<'_>) -> Outcome<String> {
        self.log = None;
        let mut number =
            |key, default: u64| args.take_key(key).map_or(Ok(default), str::parse::<u64>);
        let options = LogOptions {
            log_id: number("id", 1)?,
            preallocate: number("chunk", 256)?,
            reserve: number("reserve", 0)?,
            segment_bytes: number("segment", 1_000_000)?,
        };
        args.reject_next()?;
        let (log, recovered) = Log::open(self.directory.clone(), options)?;
        self.log = Some(log);
        Ok(wal::testing::show(&recovered))
    }

    /// The last file of the log, or the one with this name.
    fn file(&self, name: Option<&str>) -> Outcome<MemFile> {
        let mut names = self.directory.names()?;
        names.sort();
        let name = name.map(String::from).or_else(|| names.pop()).unwrap_or_default();
        Ok(self.directory.inner().file(&name).ok_or("no such file")?)
    }

    fn files(&self) -> Outcome<String> {
        let mut out = String::new();
        for (name, bytes) in self.directory.inner().image() {
            writeln!(out, "{name}: {} bytes", bytes.len())?;
        }
        Ok(out)
    }

    fn append(&mut self, command: &Command) -> Outcome<String> {
        let log = self.log()?;
        log.append(&wal::testing::batch(command, log.next())?)?;
        Ok(String::new())
    }

    fn status(&mut self) -> Outcome<String> {
        let file = self.file(None)?;
        let (syncs, unsynced, length) = (file.syncs(), file.unsynced_bytes(), file.len()?);
        let log = self.log()?;
        let usage = log.usage();
        let mut out = format!("next {}, durable {}\n", log.next(), log.durable());
        let low = if log.is_low() { ", low" } else { "" };
        writeln!(
            out,
            "end {}, reserved {}, room {}{low}",
            usage.end,
            usage.reserved,
            log.free_space()
        )?;
        writeln!(out, "file: {length} bytes, {unsynced} not synced, {syncs} syncs")?;
        if let Some(failure) = log.failure() {
            writeln!(out, "stopped: {failure}")?;
        }
        Ok(out)
    }

    fn crash(&mut self, args: &mut ArgumentConsumer<'_>) -> Outcome<()> {
        let crash = match (args.next_pos(), args.next_key()) {
            (Some("lose"), None) => Crash::Lose,
            (Some("keep"), None) => Crash::Keep,
            (None, Some(("keep", bytes))) => Crash::KeepBytes(bytes.parse()?),
            (None, Some(("scatter", seed))) => Crash::Scatter(seed.parse()?),
            _ => return Err("crash lose, keep, keep=N or scatter=SEED".into()),
        };
        self.log = None;
        self.directory.set(Faults::default());
        self.directory.inner().crash(crash);
        Ok(())
    }

    fn fault(&self, args: &mut ArgumentConsumer<'_>) -> Outcome<()> {
        self.directory.next(match (args.next_pos(), args.next_key()) {
            (Some("fail"), None) => Fault::Fail,
            (Some("no-space"), None) => Fault::NoSpace,
            (Some("ignore"), None) => Fault::Ignore,
            (None, Some(("torn", bytes))) => Fault::Torn(bytes.parse()?),
            (None, Some(("flip", bit))) => Fault::Flip(bit.parse()?),
            _ => return Err("fault fail, no-space, ignore, torn=N or flip=N".into()),
        });
        Ok(())
    }
}

impl Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Outcome<String> {
        let mut args = command.consume_args();
        match command.name.as_str() {
            "open" => return self.open(&mut args),
            "append" => return self.append(command),
            "status" => return self.status(),
            "sync" => return Ok(format!("durable {}", self.log()?.sync()?)),
            "close" => self.log = None,
            "look" => self.log()?.check_free_space()?,
            "crash" => self.crash(&mut args)?,
            "fault" => self.fault(&mut args)?,
            "capacity" => {
                let bytes = args.next_pos().filter(|bytes| *bytes != "none");
                self.directory.set_capacity(bytes.map(str::parse).transpose()?);
            }
            "files" => return self.files(),
            "make" => drop(self.directory.open(args.next_pos().ok_or("make what?")?)?),
            "lose" => self.directory.remove(args.next_pos().ok_or("lose needs a file name")?)?,
            "flip" => {
                let at = args.take_key("at").unwrap_or("0").parse()?;
                let bit = args.take_key("bit").unwrap_or("0").parse()?;
                self.file(args.take_key("file"))?.flip(at, bit);
            }
            "set_len" => self.file(None)?.set_len(args.next_pos().unwrap_or("0").parse()?)?,
            other => return Err(format!("{other} is not a command").into()),
        }
        args.reject_next()?;
        Ok(String::new())
    }
}

/// Writes, reads and syncs a file at seeded places, which often repeat or overlap. Returns the
/// bytes that the file must have.
///
/// # Panics
/// Panics if a call fails, or a read does not return what was written.
pub fn write_and_read_at_random(file: &impl crate::File) -> Vec<u8> {
    const PAGE: usize = 65_536;
    let (mut model, mut seed) = (vec![0; 40 * PAGE], 1_u64);
    file.set_len(model.len() as u64).expect("the file grows");
    let mut below = |end: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        ((seed >> 33) % end) as usize
    };
    for step in 0..2000 {
        let at = below(36) * PAGE + if below(20) == 0 { 100 } else { 0 };
        let range = at..at + [10, 2 * PAGE].get(below(20)).unwrap_or(&PAGE);
        match below(20) {
            0 => file.sync().expect("a sync"),
            1..8 => {
                let mut found = vec![0; range.len()];
                assert_eq!(file.read_at(at as u64, &mut found), Ok(range.len()));
                assert!(found == model[range], "step {step}");
            }
            _ => {
                model[range.clone()].fill(step as u8);
                file.write_at(at as u64, &model[range]).expect("a write");
            }
        }
    }
    model
}
