//! Writes the converted log, whose files are numbered after the files of the old log.

use storage::{Batch, Directory, File as _, FileError, Log, LogError, LogOptions, Recovered};
use wal::Record;

use crate::MigrateError;
use crate::old::OldLog;

/// The files of a log are `log-00000001` and so on.
const PREFIX: &str = "log-";

/// A batch is written once it has this size. That is low enough that its last entry cannot take it
/// over the log's size limit for a batch.
const BATCH_BYTES: usize = 16 * 1024;

/// The new log, as a view of the directory: only the files after the gap, renumbered from 1.
#[derive(Clone, Debug)]
pub(crate) struct NewLog<D> {
    directory: D,
    /// The number of the empty file between the old log and the new one.
    gap: u64,
}

fn number_of(name: &str) -> Option<u64> {
    let number = name.strip_prefix(PREFIX)?.parse().ok()?;
    (name_of(number) == name).then_some(number)
}

fn name_of(number: u64) -> String {
    format!("{PREFIX}{number:08}")
}

fn numbers(directory: &impl Directory) -> Result<Vec<u64>, FileError> {
    let names = directory.names()?;
    let mut numbers: Vec<u64> = names.iter().filter_map(|name| number_of(name)).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn open<D: Directory>(directory: &D, number: u64) -> Result<D::File, MigrateError> {
    let name = name_of(number);
    directory.open(&name)?.ok_or(MigrateError::NotOpen(name))
}

impl<D: Directory + Clone> NewLog<D> {
    /// Finds the new log of an interrupted conversion: an empty file between others with content.
    /// No other log has this form. Empty files before all others are segments that were being
    /// removed.
    pub(crate) fn find(directory: &D) -> Result<Option<Self>, MigrateError> {
        let (mut gap, mut empty, mut has_old_log) = (None, None, false);
        for number in numbers(directory)? {
            match open(directory, number)?.is_empty()? {
                true if has_old_log => empty = Some(number),
                true => {}
                false => (gap, has_old_log) = (empty, true),
            }
        }
        Ok(gap.map(|gap| Self { directory: directory.clone(), gap }))
    }

    /// Begins a new log. The old log must be closed.
    pub(crate) fn begin(directory: &D) -> Result<Self, MigrateError> {
        let gap = numbers(directory)?.last().map_or(1, |last| last + 1);
        open(directory, gap)?;
        Ok(Self { directory: directory.clone(), gap })
    }

    /// Writes and syncs the whole log. The slots (values other than entries) are written last, so a
    /// log that has the slot with the member's identity is complete.
    pub(crate) fn write(&self, options: LogOptions, old: OldLog) -> Result<(), MigrateError> {
        let (mut log, recovered) = Log::open(self.clone(), options)?;
        let (mut number, mut bytes) = (recovered.next, 0);
        let mut records = vec![Record::Reset { index: old.first_index() }];
        for entry in old.entries() {
            let (index, payload) = entry.map_err(MigrateError::Unreadable)?;
            bytes += payload.len();
            records.push(Record::Append { index, payload });
            if bytes >= BATCH_BYTES {
                log.append(&Batch { number, records: std::mem::take(&mut records) })?;
                (number, bytes) = (number + 1, 0);
            }
        }
        records.extend(old.state.into_records());
        log.append(&Batch { number, records })?;
        log.sync()?;
        Ok(())
    }

    pub(crate) fn recover(&self, options: LogOptions) -> Result<Recovered, LogError> {
        Ok(Log::open(self.clone(), options)?.1)
    }

    pub(crate) fn is_complete(&self, options: LogOptions) -> Result<bool, MigrateError> {
        Ok(node::owner(&self.recover(options)?)?.is_some())
    }

    /// Removes the new log. The empty file is removed last: without it, the remaining new files
    /// would be taken for the directory's log.
    pub(crate) fn discard(&self) -> Result<(), FileError> {
        for number in numbers(&self.directory)?.into_iter().rev().filter(|n| *n >= self.gap) {
            self.directory.remove(&name_of(number))?;
        }
        Ok(())
    }

    /// Removes the empty file, which makes the new log the directory's log.
    pub(crate) fn replace_old(&self) -> Result<(), FileError> {
        self.directory.remove(&name_of(self.gap))
    }

    fn shifted(&self, name: &str) -> String {
        number_of(name).map_or_else(|| name.into(), |number| name_of(number + self.gap))
    }
}

impl<D: Directory + Clone> Directory for NewLog<D> {
    type File = D::File;

    fn names(&self) -> Result<Vec<String>, FileError> {
        let numbers = numbers(&self.directory)?.into_iter();
        Ok(numbers.filter(|n| *n > self.gap).map(|n| name_of(n - self.gap)).collect())
    }

    fn open(&self, name: &str) -> Result<Option<D::File>, FileError> {
        self.directory.open(&self.shifted(name))
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        self.directory.remove(&self.shifted(name))
    }
}
