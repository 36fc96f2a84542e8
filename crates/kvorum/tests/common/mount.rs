//! A separate file system that is small enough to be filled.

use std::cell::Cell;
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use super::server::Server;

/// A tmpfs in its own mount namespace, which the process `holder` keeps alive until drop.
pub(crate) struct Mount {
    holder: Child,
    dir: TempDir,
}

impl Mount {
    /// Mounts a tmpfs of this size. `None` if unprivileged users may not create mounts here.
    fn new(mib: u32) -> Option<Self> {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let mount = format!(
            "mount -t tmpfs -o size={mib}m kvorum-test \"$0\" && echo mounted && exec cat >&2"
        );
        let holder = Command::new("unshare")
            .args(["--user", "--map-root-user", "--mount", "sh", "-c", &mount])
            .arg(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        let mut printed = String::new();
        let mut mount = Self { holder: holder.ok()?, dir };
        let out = mount.holder.stdout.take().expect("the stream is piped");
        BufReader::new(out).read_line(&mut printed).expect("read a line");
        if printed != "mounted\n" {
            return None;
        }
        Some(mount)
    }

    /// Like [`new`](Self::new), but on failure prints that the test is skipped. It writes directly
    /// to stderr, because the test runner hides `eprintln!` output of passing tests.
    pub(crate) fn or_skip(mib: u32) -> Option<Self> {
        // The summary of `cargo xtask test` counts these lines, so a test prints only one.
        thread_local!(static IS_SKIPPED: Cell<bool> = const { Cell::new(false) });
        let mount = Self::new(mib);
        if mount.is_none() && !IS_SKIPPED.replace(true) {
            let message =
                "SKIPPED: full disks; users may mount nothing here (unshare --user --mount)";
            writeln!(std::io::stderr(), "{message}").expect("stderr is writable");
        }
        mount
    }

    /// Puts the data of a member on this file system.
    pub(crate) fn place_data_of(&self, server: Server) -> Server {
        self.place_data_in("data", server)
    }

    /// Puts the data of one of several members on this file system, in a directory of its own.
    pub(crate) fn place_data_in(&self, name: &str, server: Server) -> Server {
        let data = self.dir.path().join(name);
        let mut args = self.nsenter_args();
        args.push(env!("CARGO_BIN_EXE_kvorum").into());
        server.at(data).with_program("nsenter", args)
    }

    fn nsenter_args(&self) -> Vec<OsString> {
        let target = format!("--target={}", self.holder.id());
        ["--user", "--mount", "--preserve-credentials", &target, "--"].map(Into::into).into()
    }

    /// The path by which processes outside the namespace reach the member's data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.outside_path("data")
    }

    fn outside_path(&self, name: &str) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.holder.id()));
        root.join(self.dir.path().strip_prefix("/").expect("an absolute path")).join(name)
    }

    /// Makes the file system read-only, or writable again.
    pub(crate) fn set_read_only(&self, read_only: bool) {
        let option = if read_only { "remount,ro" } else { "remount,rw" };
        let mut mount = Command::new("nsenter");
        mount.args(self.nsenter_args()).args(["mount", "-o", option]).arg(self.dir.path());
        assert!(mount.status().expect("run nsenter").success(), "{option}");
    }

    /// Fills the rest of the space with a file that does not belong to the member.
    pub(crate) fn fill(&self) {
        let mut file = File::create(self.outside_path("filler")).expect("create a file");
        let full = loop {
            if let Err(error) = file.write_all(&[1; 4096]) {
                break error;
            }
        };
        assert_eq!(full.kind(), ErrorKind::StorageFull, "{full}");
    }

    /// Frees the space that [`fill`](Self::fill) has taken.
    pub(crate) fn clear(&self) {
        std::fs::remove_file(self.outside_path("filler")).expect("remove the file");
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Ignore errors: the process may have exited already.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
