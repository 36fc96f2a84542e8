//! etcdctl: its commands, flags, output, errors and exit codes, independent of the kind of
//! connection.
//!
//! [`run`] runs one command line. It reaches the terminal, the clock and the cluster only through
//! [`Host`], so the same code runs in a native process and in a browser.
//!
//! `grammar` parses the line against the commands in `table`. The command's handler then calls the
//! cluster through `shell::Client`, and `print` formats the response.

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

pub use host::{
    Cluster, DataDir, File, Host, MEMBER_SCHEME, ReadRange, RestoredMember, Stream, Target,
};
pub use methods::Method;
pub use secrets::{HIDDEN, hide_secrets, without_login};
pub use suggest::{Suggestion, runs_until_interrupted, suggest};
pub use utl::bump_revision;

use api::Bytes;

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
                host.print_error(format!("Error: {}\n", hide_secrets(&message)).as_bytes());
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
    match action {
        Action::Get => keys::get(shell).await,
        Action::Put => keys::put(shell).await,
        Action::Del => keys::del(shell).await,
        Action::Compaction => keys::compaction(shell).await,
        Action::Txn => txn::txn(shell).await,
        Action::Watch => watch::watch(shell).await,
        Action::LeaseGrant => lease::grant(shell).await,
        Action::LeaseRevoke => lease::revoke(shell).await,
        Action::LeaseTimeToLive => lease::time_to_live(shell).await,
        Action::LeaseList => lease::list(shell).await,
        Action::LeaseKeepAlive => lease::keep_alive(shell).await,
        Action::MemberList => cluster::list(shell).await,
        Action::MemberAdd => cluster::add(shell).await,
        Action::MemberRemove => cluster::remove(shell).await,
        Action::MemberUpdate => cluster::update(shell).await,
        Action::MemberPromote => cluster::promote(shell).await,
        Action::MemberInvite => cluster::invite(shell).await,
        Action::AlarmList | Action::AlarmDisarm => cluster::alarm(shell, action).await,
        Action::MoveLeader => cluster::move_leader(shell).await,
        Action::DowngradeValidate | Action::DowngradeEnable | Action::DowngradeCancel => {
            cluster::downgrade(shell, action).await
        }
        Action::Diff => diff::diff(shell).await,
        Action::Usage => space::usage(shell).await,
        Action::EndpointHealth => endpoint::health(shell).await,
        Action::EndpointStatus => endpoint::status(shell).await,
        Action::EndpointHashKv => endpoint::hash_kv(shell).await,
        Action::FollowFinish => follow::finish(shell).await,
        Action::FollowVerify => follow::verify(shell).await,
        Action::Defrag => endpoint::defrag(shell).await,
        Action::SnapshotSave => snapshot::save(shell).await,
        Action::Archive => Err(Failure::error("reading an archive requires the kvorum binary")),
        Action::Fault => Err(Failure::error("write `kvorum ctl fault …`, without flags before it")),
        Action::SnapshotStatus => utl::status(&shell),
        Action::SnapshotRestore => utl::restore(&shell),
        Action::FileHashKv => utl::hash_kv(&shell),
        Action::DirDefrag => utl::defrag(&shell),
        Action::DirMigrate => Err(utl::refuse_migration()),
        Action::AuthEnable => auth::enable(shell).await,
        Action::AuthDisable => auth::disable(shell).await,
        Action::AuthStatus => auth::status(shell).await,
        Action::UserAdd
        | Action::UserDelete
        | Action::UserGet
        | Action::UserList
        | Action::UserPasswd
        | Action::UserGrantRole
        | Action::UserRevokeRole => auth::user(shell, action).await,
        Action::RoleAdd
        | Action::RoleDelete
        | Action::RoleGet
        | Action::RoleList
        | Action::RoleGrantPermission
        | Action::RoleRevokePermission => auth::role(shell, action).await,
        Action::Lock => elect::lock(shell).await,
        Action::Elect => elect::elect(shell).await,
        Action::CheckPerf => check::perf(shell).await,
        Action::CheckDatascale => datascale::datascale(shell).await,
        Action::MakeMirror => mirror::make_mirror(shell).await,
        Action::Kubectl(verb) => kubectl::run(shell, verb).await,
        Action::Version | Action::Completion | Action::Options | Action::Help => Ok(()),
    }
}

/// The full name of a command as it is typed, such as `etcdctl lease grant`.
fn command_name(name: &str, path: &[&Command]) -> String {
    let names = path.iter().skip(1).map(|command| command.name);
    std::iter::once(name).chain(names).collect::<Vec<_>>().join(" ")
}
