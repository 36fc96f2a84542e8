//! etcdctl: its commands, flags, output, errors and exit codes, independent of the kind of
//! connection.
//!
//! [`run`] runs one command line. It reaches the terminal, the clock and the cluster only through
//! [`Host`], so the same code runs in a native process and in a browser.
//!
//! `grammar` parses the line against the commands in `table`. The command's handler then calls the
//! cluster through `shell::Client`, and `print` formats the response.

mod address;
mod auth;
mod check;
mod cluster;
mod completion;
mod datascale;
mod diff;
mod elect;
mod endpoint;
mod follow;
mod go;
mod grammar;
mod help;
mod host;
mod keys;
mod kubectl;
mod lease;
mod long_work;
pub mod methods;
mod mirror;
mod print;
mod reader;
mod secrets;
mod session;
mod shell;
mod snapshot;
mod space;
mod suggest;
mod table;
mod txn;
mod utl;
mod watch;
mod watches;

pub use address::{endpoint_scheme, split_endpoint};
pub use host::{
    Cluster, DataDir, File, Host, MEMBER_SCHEME, ReadRange, RestoredMember, Stream, Target,
};
pub use methods::Method;
pub use secrets::{HIDDEN, hide_secrets, without_login};
pub use suggest::{Suggestion, runs_until_interrupted, suggest};
pub use utl::bump_revision;

use api::Bytes;
use futures_util::future::LocalBoxFuture;

use crate::grammar::{Command, CommandKind, Input, UsageError};
use crate::shell::{Failure, Shell};

/// The runnable commands: the leaves of the command tree in `table`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Get,
    Put,
    Del,
    Txn,
    Compaction,
    Diff,
    Usage,
    Watch,
    LeaseGrant,
    LeaseRevoke,
    LeaseTimeToLive,
    LeaseList,
    LeaseKeepAlive,
    MemberList,
    MemberAdd,
    MemberRemove,
    MemberUpdate,
    MemberPromote,
    MemberInvite,
    EndpointHealth,
    EndpointStatus,
    EndpointHashKv,
    FollowFinish,
    FollowVerify,
    AlarmList,
    AlarmDisarm,
    Defrag,
    MoveLeader,
    SnapshotSave,
    Archive,
    Fault,
    SnapshotStatus,
    SnapshotRestore,
    SnapshotSalvage,
    FileHashKv,
    DirDefrag,
    DirMigrate,
    DowngradeValidate,
    DowngradeEnable,
    DowngradeCancel,
    AuthEnable,
    AuthDisable,
    AuthStatus,
    UserAdd,
    UserDelete,
    UserGet,
    UserList,
    UserPasswd,
    UserGrantRole,
    UserRevokeRole,
    RoleAdd,
    RoleDelete,
    RoleGet,
    RoleList,
    RoleGrantPermission,
    RoleRevokePermission,
    Lock,
    Elect,
    CheckPerf,
    CheckDatascale,
    MakeMirror,
    Kubectl(kubectl::Verb),
    Version,
    Completion,
    Options,
    Help,
}

/// Runs a command line, whose `words` exclude the program's name. Returns the exit code.
///
/// `name` is the command that users type: `etcdctl`, `etcdutl`, `kubectl`, `kvorum ctl` or
/// `kvorum kubectl`.
pub async fn run<H: Host>(host: &H, name: &str, words: &[Bytes]) -> u8 {
    let root = match name {
        "etcdutl" => &table::UTL,
        "kubectl" | "kvorum kubectl" => match kubectl::refusal(words) {
            Some(why) => {
                host.print_error(format!("Error: {why}\n").as_bytes());
                return 1;
            }
            None => &kubectl::table::KUBECTL,
        },
        _ => &table::ROOT,
    };
    let input = match Input::parse(root, words) {
        Ok(input) => input,
        Err(UsageError { message, path }) => {
            let usage = if path.len() == 1 {
                format!("Run '{name} --help' for usage.\n")
            } else {
                help::usage(name, &path)
            };
            let message = hide_secrets(&message);
            host.print_error(format!("Error: {message}\n{usage}").as_bytes());
            let is_diff =
                matches!(path.last().map(|last| &last.kind), Some(CommandKind::Leaf(Action::Diff)));
            return if is_diff { diff::TROUBLE } else { 1 };
        }
    };
    let action = match input.command().kind {
        CommandKind::Leaf(action) if !input.is_on("help") => action,
        _ => {
            // For `--help`, or a group without a valid subcommand, print the help and exit with 0,
            // as etcdctl does. Unlike etcdctl, also point out a mistyped subcommand.
            if let (CommandKind::Group(_), Some(word)) = (&input.command().kind, input.args.first())
            {
                let (word, group) = (go::quoted(word), command_name(root.name, &input.path));
                host.print_error(
                    format!("Error: unknown command {word} for {group:?}\n").as_bytes(),
                );
            }
            host.print(help::page(name, &input.path).as_bytes());
            return 0;
        }
    };
    match dispatch(host, name, input, action).await {
        Ok(()) => 0,
        Err(Failure { code, message }) => {
            if let Some(message) = message {
                let message = go::escaped(&hide_secrets(&message));
                host.print_error(format!("Error: {message}\n").as_bytes());
            }
            code
        }
    }
}

async fn dispatch<H: Host>(
    host: &H,
    name: &str,
    input: Input,
    action: Action,
) -> Result<(), Failure> {
    match action {
        Action::Version => {
            let version = api::ETCD_VERSION;
            let minor = api::ETCD_CLUSTER_VERSION.trim_end_matches(".0");
            let program = input.path[0].name;
            let text = format!("{program} version: {version}\nAPI version: {minor}\n");
            host.print(text.as_bytes());
            return Ok(());
        }
        Action::Completion => return completion::print(host, name, &input),
        Action::Options => {
            host.print(help::options(input.path[0]).as_bytes());
            return Ok(());
        }
        Action::Help => return help::print(host, name, &input),
        _ => {}
    }
    let shell = Shell { host, input };
    let work = match action {
        Action::Get => boxed(|| keys::get(shell)),
        Action::Put => boxed(|| keys::put(shell)),
        Action::Del => boxed(|| keys::del(shell)),
        Action::Compaction => boxed(|| keys::compaction(shell)),
        Action::Txn => boxed(|| txn::txn(shell)),
        Action::Watch => boxed(|| watch::watch(shell)),
        Action::LeaseGrant => boxed(|| lease::grant(shell)),
        Action::LeaseRevoke => boxed(|| lease::revoke(shell)),
        Action::LeaseTimeToLive => boxed(|| lease::time_to_live(shell)),
        Action::LeaseList => boxed(|| lease::list(shell)),
        Action::LeaseKeepAlive => boxed(|| lease::keep_alive(shell)),
        Action::MemberList => boxed(|| cluster::list(shell)),
        Action::MemberAdd => boxed(|| cluster::add(shell)),
        Action::MemberRemove => boxed(|| cluster::remove(shell)),
        Action::MemberUpdate => boxed(|| cluster::update(shell)),
        Action::MemberPromote => boxed(|| cluster::promote(shell)),
        Action::MemberInvite => boxed(|| cluster::invite(shell)),
        Action::AlarmList | Action::AlarmDisarm => boxed(|| cluster::alarm(shell, action)),
        Action::MoveLeader => boxed(|| cluster::move_leader(shell)),
        Action::DowngradeValidate | Action::DowngradeEnable | Action::DowngradeCancel => {
            boxed(|| cluster::downgrade(shell, action))
        }
        Action::Diff => boxed(|| diff::diff(shell)),
        Action::Usage => boxed(|| space::usage(shell)),
        Action::EndpointHealth => boxed(|| endpoint::health(shell)),
        Action::EndpointStatus => boxed(|| endpoint::status(shell)),
        Action::EndpointHashKv => boxed(|| endpoint::hash_kv(shell)),
        Action::FollowFinish => boxed(|| follow::finish(shell)),
        Action::FollowVerify => boxed(|| follow::verify(shell)),
        Action::Defrag => boxed(|| endpoint::defrag(shell)),
        Action::SnapshotSave => boxed(|| snapshot::save(shell)),
        Action::Archive => {
            return Err(Failure::error(
                "reading an archive requires the kvorum binary, and no flags before `archive`",
            ));
        }
        Action::Fault => {
            return Err(Failure::error("write `kvorum ctl fault …`, without flags before it"));
        }
        Action::SnapshotStatus => return utl::status(&shell),
        Action::SnapshotSalvage => return utl::salvage(&shell),
        Action::SnapshotRestore => return utl::restore(&shell),
        Action::FileHashKv => return utl::hash_kv(&shell),
        Action::DirDefrag => return utl::defrag(&shell),
        Action::DirMigrate => return Err(utl::refuse_migration()),
        Action::AuthEnable => boxed(|| auth::enable(shell)),
        Action::AuthDisable => boxed(|| auth::disable(shell)),
        Action::AuthStatus => boxed(|| auth::status(shell)),
        Action::UserAdd
        | Action::UserDelete
        | Action::UserGet
        | Action::UserList
        | Action::UserPasswd
        | Action::UserGrantRole
        | Action::UserRevokeRole => boxed(|| auth::user(shell, action)),
        Action::RoleAdd
        | Action::RoleDelete
        | Action::RoleGet
        | Action::RoleList
        | Action::RoleGrantPermission
        | Action::RoleRevokePermission => boxed(|| auth::role(shell, action)),
        Action::Lock => boxed(|| elect::lock(shell)),
        Action::Elect => boxed(|| elect::elect(shell)),
        Action::CheckPerf => boxed(|| check::perf(shell)),
        Action::CheckDatascale => boxed(|| datascale::datascale(shell)),
        Action::MakeMirror => boxed(|| mirror::make_mirror(shell)),
        Action::Kubectl(verb) => boxed(|| kubectl::run(shell, verb)),
        Action::Version | Action::Completion | Action::Options | Action::Help => return Ok(()),
    };
    work.await
}

/// Makes a command's future on the heap. In an unoptimised build, the stack frame of [`dispatch`]
/// would otherwise have room for those of all commands, and wasm's stack has only 1 MiB.
fn boxed<'h, F>(command: impl FnOnce() -> F) -> LocalBoxFuture<'h, Result<(), Failure>>
where
    F: Future<Output = Result<(), Failure>> + 'h,
{
    Box::pin(command())
}

/// The full name of a command as it is typed, such as `etcdctl lease grant`.
fn command_name(name: &str, path: &[&Command]) -> String {
    let names = path.iter().skip(1).map(|command| command.name);
    std::iter::once(name).chain(names).collect::<Vec<_>>().join(" ")
}
