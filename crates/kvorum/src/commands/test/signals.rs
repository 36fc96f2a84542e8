//! Gives the command each signal once.
//!
//! A terminal or `timeout` sends a signal to the whole process group, so the command has it
//! already, and a second one would cut its cleanup short. A *witness* tells these from the signals
//! for this process alone: it is one more process in the group, which the former end.

use std::future::poll_fn;
use std::process::{ExitStatus, Stdio};
use std::task::Poll;
use std::time::Duration;
use std::{fs, io};

use futures_util::FutureExt as _;
use rustix::process::{Pid, Signal, getpgid, getpgrp, kill_process};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{sleep, timeout};

use crate::commands::child;

/// The signals that others send, and that end a process unless it handles them.
const FORWARDED: [Signal; 8] = [
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::ABORT,
    Signal::TERM,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
];
/// `timeout` signals this process first, and its group a moment later.
const GROUP_DELAY: Duration = Duration::from_millis(20);
/// A witness that takes longer to answer is stopped, and has not ended.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The witness echoes its input. That ends if this process is killed, and so must the command then.
const WITNESS: &str =
    r#"ulimit -c 0; trap "" PIPE; while read -r line; do echo; done; kill -KILL "$0""#;

pub(super) struct Signals {
    streams: Vec<(Signal, unix::Signal)>,
    pub(super) has_received: bool,
}

struct Witness(Child);

impl Signals {
    /// Listens to the signals that are known not to be ignored. A handler for one that `nohup` or a
    /// shell has ignored would keep the command from inheriting that.
    pub(super) fn before_start() -> io::Result<Self> {
        // While SIGCHLD is ignored, the system discards the command's exit code.
        drop(unix::signal(SignalKind::child())?);
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        let ignored = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
        let mut signals = Self { streams: Vec::new(), has_received: false };
        signals
            .listen(|signal| ignored.is_some_and(|mask| mask >> (signal.as_raw() - 1) & 1 == 0))?;
        Ok(signals)
    }

    /// Waits for the end of the command. The clusters run until then, so that it can clean up.
    pub(super) async fn forward_until_end(&mut self, child: &mut Child) -> io::Result<ExitStatus> {
        let Some(id) = child::id(child) else { return child.wait().await };
        self.listen(|_| true)?;
        let mut witness = Witness::start(id);
        let status = loop {
            let first = tokio::select! {
                biased;
                signal = self.next() => signal,
                status = child.wait() => break status,
            };
            self.has_received = true;
            sleep(GROUP_DELAY).await;
            let is_for_group = match &mut witness {
                Some(witness) => witness.has_ended().await,
                None => false,
            };
            let mut received = vec![first];
            received.extend(std::iter::from_fn(|| self.next().now_or_never()));
            received.dedup();
            if is_for_group {
                witness = Witness::start(id);
            }
            if !(is_for_group && getpgid(Some(id)).is_ok_and(|group| group == getpgrp())) {
                // This fails if the command has just ended.
                received.into_iter().for_each(|signal| _ = kill_process(id, signal));
            }
        };
        if let Some(Witness(mut witness)) = witness {
            // Its input is closed only after that, and it may have ended already.
            let _ = witness.kill().await;
        }
        status
    }

    fn listen(&mut self, is_wanted: impl Fn(Signal) -> bool) -> io::Result<()> {
        for signal in FORWARDED.into_iter().filter(|signal| is_wanted(*signal)) {
            if self.streams.iter().all(|(other, _)| *other != signal) {
                self.streams.push((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?));
            }
        }
        Ok(())
    }

    pub(super) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let ready = self.streams.iter_mut().find_map(|(signal, stream)| {
                stream.poll_recv(context).is_ready().then_some(*signal)
            });
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

impl Witness {
    /// `None` on a system without a shell, where all signals are forwarded.
    fn start(command: Pid) -> Option<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WITNESS, &command.as_raw_nonzero().to_string()]).env_clear();
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        shell.spawn().ok().map(Self)
    }

    /// A process meets its pending signals before it reads, so an answer shows that it had none.
    async fn has_ended(&mut self) -> bool {
        let (Some(input), Some(output)) = (&mut self.0.stdin, &mut self.0.stdout) else {
            return false;
        };
        let echo = async {
            input.write_all(b"\n").await?;
            output.read_u8().await
        };
        timeout(ANSWER_TIMEOUT, echo).await.is_ok_and(|answer| answer.is_err())
    }
}
