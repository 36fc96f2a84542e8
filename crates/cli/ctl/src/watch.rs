//! `watch`: prints changes, or runs a command for each. With `-i`, it reads the keys to watch from
//! standard input.

use std::collections::BTreeMap;
use std::pin::pin;

use api::watch::*;
use api::{Bytes, Error, prefix_end};
use futures_util::future::{Either, select};

use crate::go;
use crate::grammar::{Input, UsageError};
use crate::host::Host;
use crate::keys::ZERO;
use crate::print::event_type_name;
use crate::shell::{Client, Failure, Shell, error_text};
use crate::table::ROOT;
use crate::txn::split;
use crate::watches::Watches;

pub(crate) async fn watch<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let [key, end] = ["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"].map(|name| {
        let variable = shell.host.variables().into_iter().find(|(other, _)| other == name);
        variable.map(|(_, value)| value).unwrap_or_default()
    });
    if key.is_empty() && !end.is_empty() {
        let end = go::quoted(end.as_bytes());
        let message = format!("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={end}");
        return Err(Failure::args(message));
    }
    let env_args = [key, end].into_iter().filter(|name| !name.is_empty()).map(Bytes::from);
    let env_args: Vec<Bytes> = env_args.collect();
    if shell.input.is_on("interactive") {
        return interactive(shell.connect().await?, &env_args).await;
    }
    let watch_spec =
        watch_spec(&shell.input, &env_args).map_err(|why| Failure::args(why.to_string()))?;
    let client = shell.connect().await?;
    let mut watches = Watches::new(&client).requiring_leader();
    watches.start(watch_spec.create);
    loop {
        let response = watches.next().await;
        show(&client, &response, &watch_spec.command).await?;
        if response.canceled {
            return Err(Failure::interrupted("watch is canceled by the server"));
        }
    }
}

/// Reads watches from standard input, and prints changes at the same time.
async fn interactive<H: Host>(client: Client<'_, H>, env_args: &[Bytes]) -> Result<(), Failure> {
    let mut watches = Watches::new(&client).requiring_leader();
    let mut commands = BTreeMap::<i64, Vec<Bytes>>::new();
    let mut line = Box::pin(client.host.line());
    loop {
        let read = match select(&mut line, pin!(watches.next())).await {
            Either::Left((read, _)) => read,
            Either::Right((response, _)) => {
                // A progress notification for the whole stream has id -1. Print it for each watch.
                for (id, command) in &commands {
                    if response.watch_id == -1 || response.watch_id == *id {
                        show(&client, &response, command).await?;
                    }
                }
                continue;
            }
        };
        line = Box::pin(client.host.line());
        let Some(read) = read.strip_suffix(b"\n") else {
            return Err(Failure::input("error reading watch request line: EOF"));
        };
        let read = String::from_utf8_lossy(read);
        let warn = |why: String| client.host.print_error(format!("{why}\n").as_bytes());
        let words = split(&read).map_err(Failure::input)?;
        match words.first().map(|word| &**word) {
            None => warn(format!("Invalid command: {read} (watch and progress supported)")),
            Some(b"progress") => watches.request_progress(),
            Some(b"watch") if words.len() < 2 && env_args.is_empty() => {
                warn(format!("Invalid command {read} (command type or key is not provided)"));
            }
            Some(b"watch") => {
                let input = Input::parse(&ROOT, &words);
                let input = input.map_err(|UsageError { message, .. }| Failure::args(message))?;
                match watch_spec(&input, env_args) {
                    Ok(WatchSpec { create, command }) => {
                        commands.insert(watches.start(create), command);
                    }
                    Err(why @ InvalidWatch::ArgCount(_)) => {
                        return Err(Failure::args(why.to_string()));
                    }
                    Err(why) => warn(format!("Invalid command {read} ({why})")),
                }
            }
            Some(_) => warn(format!("Invalid command {read} (only support watch)")),
        }
    }
}

/// A watch, and the command to run for each change.
struct WatchSpec {
    create: WatchCreateRequest,
    command: Vec<Bytes>,
}

/// Why the arguments of a `watch` command are invalid.
enum InvalidWatch {
    /// There are too few or too many, with the details. This ends etcdctl's interactive mode.
    ArgCount(&'static str),
    RangeWithPrefix,
}

impl std::fmt::Display for InvalidWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::ArgCount(details) => write!(f, "bad number of arguments{details}"),
            Self::RangeWithPrefix => {
                f.write_str("`range_end` and `--prefix` are mutually exclusive")
            }
        }
    }
}

/// Parses a `watch` command. `env_args` are the key and the range end from the environment.
fn watch_spec(input: &Input, env_args: &[Bytes]) -> Result<WatchSpec, InvalidWatch> {
    let (args, command) = input.args.split_at(input.before_dashes.unwrap_or(input.args.len()));
    if input.before_dashes.is_some() && command.is_empty() {
        return Err(InvalidWatch::ArgCount(" (found separator --, but no commands)"));
    }
    let args = match (env_args, args) {
        ([], args) => args,
        (env_args, []) => env_args,
        _ => return Err(InvalidWatch::ArgCount(" (found conflicting environment key)")),
    };
    let prefix = input.is_on("prefix");
    let (key, range_end) = match args {
        [] => return Err(InvalidWatch::ArgCount("")),
        [_, _] if prefix => return Err(InvalidWatch::RangeWithPrefix),
        [key, end] => (key.clone(), end.clone()),
        [key, ..] if prefix && key.is_empty() => (ZERO, ZERO),
        [key, ..] if prefix => (key.clone(), prefix_end(key)),
        [key, ..] => (key.clone(), Bytes::new()),
    };
    let create = WatchCreateRequest {
        key,
        range_end,
        start_revision: input.number("rev"),
        progress_notify: input.is_on("progress-notify"),
        prev_kv: input.is_on("prev-kv"),
        ..WatchCreateRequest::default()
    };
    Ok(WatchSpec { create, command: command.to_vec() })
}

/// Prints a response of a watch, and runs the command for each change.
async fn show<H: Host>(
    client: &Client<'_, H>,
    response: &WatchResponse,
    command: &[Bytes],
) -> Result<(), Failure> {
    let revision = response.header.revision;
    if response.canceled {
        let why = match response.compact_revision {
            0 => response.cancel_reason.clone(),
            _ => error_text(&Error::Compacted),
        };
        client.host.print_error(format!("watch was canceled ({why})\n").as_bytes());
    } else if response.events.is_empty() {
        client.host.print(format!("progress notify: {revision}\n").as_bytes());
    }
    client.show(response, || {
        let mut out = Vec::new();
        for event in &response.events {
            out.extend_from_slice(event_type_name(event.kind()).as_bytes());
            out.push(b'\n');
            out.extend(client.format.pairs(event.prev_kv.iter().chain([&event.kv])));
        }
        out
    })?;
    for event in response.events.iter().filter(|_| !command.is_empty()) {
        let variables = vec![
            ("ETCD_WATCH_REVISION", revision.to_string()),
            ("ETCD_WATCH_EVENT_TYPE", go::quoted(event_type_name(event.kind()).as_bytes())),
            ("ETCD_WATCH_KEY", go::quoted(&event.kv.key)),
            ("ETCD_WATCH_VALUE", go::quoted(&event.kv.value)),
        ];
        let why = match client.host.run(command, variables).await {
            Ok(0) => continue,
            Ok(code) => format!("exit status {code}"),
            Err(why) => why,
        };
        let words: Vec<String> = command.iter().map(|word| go::quoted(word)).collect();
        let line = format!("command [{}] error ({why})\n", words.join(" "));
        client.host.print_error(line.as_bytes());
        return Err(Failure::silent(1));
    }
    Ok(())
}
