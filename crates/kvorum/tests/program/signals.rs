//! Lets tests send signals to their child processes, however `cargo test` was started.

use std::process::{Command, Stdio};
use std::sync::{Arc, Once};

use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};

/// Gives the processes that are started from now on the default action for the signals that this
/// one ignores, as it does under `nohup` or in a shell's background job.
///
/// A child inherits that a signal is ignored, and a shell cannot trap it then. A handler is not
/// inherited, so this process gets one without an effect instead.
pub(crate) fn reset_for_children() {
    static RESET: Once = Once::new();
    RESET.call_once(|| {
        let signals = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM];
        for signal in signals.into_iter().filter(|signal| is_ignored(*signal)) {
            signal_hook::flag::register(signal, Arc::default()).expect("set a handler");
        }
    });
}

/// Whether a child survives a signal that it sends to itself.
fn is_ignored(signal: i32) -> bool {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit -c 0; kill -{signal} $$")]).stderr(Stdio::null());
    shell.status().expect("run sh").success()
}
