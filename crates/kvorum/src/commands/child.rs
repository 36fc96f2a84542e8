//! Runs a command as a child process, and kills the processes that it has started.

use std::process::ExitStatus;
use std::{fs, io};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

/// Runs a command. Dropping the future kills the command and the processes that it has started.
/// Those whose parent has ended are found by `marker`, a variable as `NAME=VALUE` that only this
/// command has.
///
/// A process group would be simpler, but would take the command away from the terminal.
pub(super) async fn run(command: &mut Command, marker: Option<String>) -> io::Result<ExitStatus> {
    KillOnDrop { child: command.spawn()?, marker }.child.wait().await
}

/// The id of a child; `None` once it has ended.
pub(super) fn id(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

/// Kills a process, those that have the marker, and all their descendants. Returns their number.
pub(super) fn kill_all(root: Option<Pid>, marker: Option<&str>) -> usize {
    // Each generation is stopped before its children are listed, so that it starts no more.
    // A signal fails if its process has ended meanwhile.
    let mut all = Vec::new();
    let mut generation = root.map_or_else(|| descendants(&[], marker), |id| vec![id]);
    while !generation.is_empty() {
        generation.iter().for_each(|id| _ = kill_process(*id, Signal::STOP));
        all.extend_from_slice(&generation);
        generation = descendants(&all, marker);
    }
    all.iter().for_each(|id| _ = kill_process(*id, Signal::KILL));
    all.len()
}

/// Whether a process has the marker.
pub(super) fn any_has(marker: &str) -> bool {
    !descendants(&[], Some(marker)).is_empty()
}

struct KillOnDrop {
    child: Child,
    marker: Option<String>,
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if let Some(id) = id(&self.child) {
            kill_all(Some(id), self.marker.as_deref());
        }
    }
}

/// The other processes that have one of these as their parent, or the marker. There are none on a
/// system without Linux's `/proc`.
fn descendants(known: &[Pid], marker: Option<&str>) -> Vec<Pid> {
    let pid = |text: &str| Pid::from_raw(text.parse().ok()?);
    let descendant = |entry: fs::DirEntry| {
        let id = pid(entry.file_name().to_str()?).filter(|id| !known.contains(id))?;
        let read = |name| fs::read(entry.path().join(name)).unwrap_or_default();
        // The name in parentheses is followed by the state and the parent.
        let stat = String::from_utf8_lossy(&read("stat")).into_owned();
        let parent = pid(stat.rsplit_once(')')?.1.split_whitespace().nth(1)?)?;
        let has = |marker: &str| {
            read("environ").split(|byte| *byte == 0).any(|pair| pair == marker.as_bytes())
        };
        (known.contains(&parent) || marker.is_some_and(has)).then_some(id)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(descendant).collect()
}
