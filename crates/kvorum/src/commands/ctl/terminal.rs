//! The terminal that the commands of `kvorum ctl` run in.

use std::io::{BufRead, ErrorKind, IsTerminal, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use api::Bytes;
use api::history::HistoryRow;
use backup::{Import, Metadata, Source};
use ctl::{DataDir, File, Host, ReadRange, RestoredMember, Target};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use tokio::process::Command;
use units::progress::Output;

use super::metrics;
use crate::commands::child;
use crate::files::{self, OpenFile};
use crate::grpc_client::members::Members;
use crate::long_work;
use crate::member_database::{self, Converted};
use crate::restored::{self, Restoring};
use crate::server::offline;
use crate::transport::initial_cluster::parse_members;
use crate::transport::stop;

pub(crate) struct Terminal {
    started: Instant,
    exit_code_of_print: AtomicU8,
}

impl Terminal {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), exit_code_of_print: AtomicU8::new(1) }
    }
}

impl Host for Terminal {
    type Cluster = Members;

    fn connect(&self, target: Target) -> Result<Members, String> {
        Members::at(target)
    }

    async fn metrics(&self, target: Target) -> Result<String, String> {
        metrics::read(target).await
    }

    async fn open_data(&self, path: &str) -> Result<ReadRange<'_>, String> {
        offline::open(path.as_ref()).await.map_err(|why| format!("cannot read {path}: {why:#}"))
    }

    fn print(&self, bytes: &[u8]) {
        let mut out = std::io::stdout().lock();
        if let Err(error) = out.write_all(bytes).and_then(|()| out.flush()) {
            // Exit quietly if the reader, such as `head`, has closed the pipe.
            if error.kind() != ErrorKind::BrokenPipe {
                self.print_error(format!("Error: cannot write the output: {error}\n").as_bytes());
            }
            std::process::exit(self.exit_code_of_print.load(Ordering::Relaxed).into());
        }
    }

    fn set_exit_code_of_print(&self, code: u8) {
        self.exit_code_of_print.store(code, Ordering::Relaxed);
    }

    fn print_error(&self, bytes: &[u8]) {
        // A failure to write to stderr cannot be reported anywhere.
        let _ = std::io::stderr().write_all(bytes);
    }

    fn error_output(&self) -> Output {
        long_work::stderr()
    }

    fn variables(&self) -> Vec<(String, String)> {
        let text = |text: OsString| text.to_string_lossy().into_owned();
        std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
    }

    async fn line(&self) -> Vec<u8> {
        read(|line| std::io::stdin().lock().read_until(b'\n', line)).await
    }

    async fn remaining_input(&self) -> Vec<u8> {
        read(|all| std::io::stdin().lock().read_to_end(all)).await
    }

    async fn password(&self, question: &str) -> Result<String, String> {
        let prompt = || rpassword::prompt_password(question);
        if std::io::stdin().is_terminal() {
            return prompt().map_err(|error| error.to_string());
        }
        // A script pipes the password in. etcdctl prints the prompt even then.
        let line = self.line().await;
        if line.is_empty() {
            // The pipe is empty, but there may be a terminal to prompt on.
            return Ok(prompt().unwrap_or_default());
        }
        self.print(format!("{question}\n").as_bytes());
        Ok(String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_owned())
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    async fn interrupted(&self) {
        // If no handler can be installed, wait forever: a signal then ends the process directly.
        if stop::wait_for_signal().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn run(
        &self,
        args: &[Bytes],
        variables: Vec<(&'static str, String)>,
    ) -> Result<u8, String> {
        let mut args = args.iter().map(|arg| OsString::from_vec(arg.to_vec()));
        let program = args.next().ok_or("no command")?;
        let mut command = Command::new(&program);
        // The key of a lock has the id of a lease that no other command has.
        let marker = variables.iter().find(|(name, _)| *name == "ETCD_LOCK_KEY");
        let marker = marker.map(|(name, value)| format!("{name}={value}"));
        let status = child::run(command.args(args).envs(variables), marker).await;
        let status = status.map_err(|error| format!("{}: {error}", program.display()))?;
        // Report 255 for a process that a signal has ended, because it has no exit code.
        Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX))
    }

    fn open(&self, path: &str) -> Result<Arc<dyn Source>, String> {
        let file = OpenFile::open(Path::new(path)).map_err(|error| match error.kind() {
            ErrorKind::NotFound => format!("stat {path}: no such file or directory"),
            _ => format!("cannot read {path}: {error}"),
        })?;
        let unpacked = super::packed::unpacked(file);
        let (file, warning) = unpacked.map_err(|why| format!("cannot read {path}: {why}"))?;
        if let Some(warning) = warning {
            self.print_error(format!("Warning: {path}: {warning}\n").as_bytes());
        }
        let file = Arc::new(file);
        let converted = member_database::convert(&file);
        let converted = converted.map_err(|why| format!("cannot read {path}: {why:#}"))?;
        let Some(Converted { file, incomplete_after }) = converted else { return Ok(file) };
        if let Some(revision) = incomplete_after {
            let warning = format!(
                "Warning: {path} is the database of a member that was running, or was not stopped \
                 cleanly. It ends at revision {revision}. Later writes, also those of leases and \
                 users, were only in the member's log, and may be missing\n"
            );
            self.print_error(warning.as_bytes());
        }
        Ok(Arc::new(file))
    }

    fn create_data_dir(
        &self,
        path: &str,
        backup: &Import,
        member: &RestoredMember,
    ) -> Result<impl DataDir, String> {
        let dir = Path::new(path);
        let create = || -> anyhow::Result<_> {
            parse_members(&member.initial_cluster)?;
            restored::check_space(dir, backup)?;
            let restoring = Restoring::create(dir)?;
            restoring.set_members(&member.name, &member.initial_cluster)?;
            Ok(restoring)
        };
        create().map_err(|error| format!("{error:#}"))
    }

    fn create(&self, path: &str) -> Result<impl File, String> {
        files::create(path)
    }
}

impl DataDir for Restoring {
    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<(), String> {
        Self::add(self, rows).map_err(|error| format!("{error:#}"))
    }

    fn finish(self, metadata: Metadata) -> Result<(), String> {
        Self::finish(self, metadata).map_err(|error| format!("{error:#}"))
    }
}

/// Reads from standard input on a blocking thread.
async fn read(
    read: impl FnOnce(&mut Vec<u8>) -> std::io::Result<usize> + Send + 'static,
) -> Vec<u8> {
    let task = tokio::task::spawn_blocking(|| {
        let mut bytes = Vec::new();
        // Treat an error as the end of the input.
        let _ = read(&mut bytes);
        bytes
    });
    task.await.unwrap_or_default()
}
