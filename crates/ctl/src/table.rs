//! All commands and flags, with the names, defaults and positions of etcdctl.

use crate::Action::*;
use crate::grammar::Kind::{Bool, Duration, Int, List, Text};
use crate::grammar::{Command, CommandKind, Flag, Kind};

const fn flag(name: &'static str, kind: Kind, default: &'static str, about: &'static str) -> Flag {
    Flag { name, short: None, kind, default, about }
}

const fn switch(name: &'static str, about: &'static str) -> Flag {
    flag(name, Bool, "false", about)
}

const fn short(letter: char, flag: Flag) -> Flag {
    Flag { short: Some(letter), ..flag }
}

const fn command(
    name: &'static str,
    args_usage: &'static str,
    about: &'static str,
    flags: &'static [Flag],
    action: crate::Action,
) -> Command {
    Command { name, args_usage, about, flags, kind: CommandKind::Leaf(action) }
}

const fn group(
    name: &'static str,
    about: &'static str,
    flags: &'static [Flag],
    commands: &'static [Command],
) -> Command {
    Command { name, args_usage: "", about, flags, kind: CommandKind::Group(commands) }
}

const PREV_KV: Flag = switch("prev-kv", "show what was there before, too");
const CONSISTENCY: Flag =
    flag("consistency", Text, "l", "l asks the leader (linearizable), s any member (serializable)");
const PEER_URLS: Flag =
    flag("peer-urls", Text, "", "where the other members reach it; several with commas between");
const CLUSTER: Flag =
    switch("cluster", "ask all members that the cluster lists, not those of --endpoints");
const PASSWORD_FROM_TERMINAL: Flag =
    flag("interactive", Bool, "true", "ask for the password; =false reads it from standard input");
const AUTO_COMPACT: Flag = switch("auto-compact", "drop the history of the test afterwards");
const AUTO_DEFRAG: Flag = switch("auto-defrag", "give its space back afterwards");
const KEYS: &[Flag] =
    &[switch("prefix", "all keys that begin with KEY"), switch("from-key", "all keys from KEY on")];

/// The commands for backups, which need no cluster.
const SNAPSHOT_STATUS: Command = command(
    "status",
    "FILE",
    "Show hash, revision, keys, size and version of a backup",
    &[],
    SnapshotStatus,
);
const SNAPSHOT_RESTORE: Command = command(
    "restore",
    "FILE",
    "Make the data directory of a new member from a backup",
    &[
        flag("data-dir", Text, "", "the directory; NAME.etcd if nobody says"),
        flag("name", Text, "default", "the member's name"),
        flag(
            "initial-cluster",
            List,
            "default=http://localhost:2380",
            "all members of the new cluster, as NAME=URL with commas between",
        ),
        flag("initial-cluster-token", Text, "etcd-cluster", "tells clusters apart"),
        flag(
            "initial-advertise-peer-urls",
            List,
            "http://localhost:2380",
            "where the others reach this member",
        ),
        flag("wal-dir", Text, "", "has no effect: the log is in the data directory"),
        flag("initial-memory-map-size", Int, "0", "has no effect: nothing is mapped"),
        switch("skip-hash-check", "take a file without a hash, such as a member's own database"),
        flag("bump-revision", Int, "0", "go on with a revision that is higher by this"),
        switch("mark-compacted", "end all history there; needed with --bump-revision"),
    ],
    SnapshotRestore,
);
const COMPLETION: Command = command(
    "completion",
    "SHELL",
    "Print what bash, zsh, fish or powershell needs to complete words",
    &[],
    Completion,
);
const VERSION: Command = command("version", "", "Show the version", &[], Version);
const OPTIONS: Command =
    command("options", "", "Show the flags that all commands take", &[], Options);
const HELP: Command = command("help", "[COMMAND]", "Show what a command does", &[], Help);
const WRITE_OUT: Flag = short(
    'w',
    flag("write-out", Text, "simple", "how to print: fields, json, protobuf, simple or table"),
);
const SHOW_HELP: Flag = short('h', switch("help", "show this"));

/// The program etcdutl, which works with files.
pub(crate) static UTL: Command = Command {
    name: "etcdutl",
    args_usage: "",
    about: "Works on backups and data directories; no server is needed.",
    flags: &[
        WRITE_OUT,
        flag("timeout", Duration, "10s", "has no effect: files are not locked"),
        SHOW_HELP,
    ],
    kind: CommandKind::Group(&[
        group(
            "snapshot",
            "Look at backups, and restore them",
            &[],
            &[SNAPSHOT_RESTORE, SNAPSHOT_STATUS],
        ),
        command(
            "hashkv",
            "FILE",
            "Show the hash of all keys, as `etcdctl endpoint hashkv` does",
            &[flag("rev", Int, "0", "up to this revision")],
            FileHashKv,
        ),
        command(
            "defrag",
            "",
            "Say how a data directory gives back space",
            &[flag("data-dir", Text, "", "the directory")],
            DirDefrag,
        ),
        VERSION,
        COMPLETION,
        OPTIONS,
        HELP,
    ]),
};

/// The program etcdctl, which works with a cluster.
pub(crate) static ROOT: Command = Command {
    name: "etcdctl",
    args_usage: "",
    about: "Reads, writes and looks after a cluster that speaks etcd's API.",
    flags: GLOBAL,
    kind: CommandKind::Group(COMMANDS),
};

const GLOBAL: &[Flag] = &[
    flag("endpoints", List, "127.0.0.1:2379", "addresses of members, with commas between them"),
    WRITE_OUT,
    switch("hex", "print keys, values and ids in hexadecimal"),
    flag("dial-timeout", Duration, "2s", "how long one try to connect may take"),
    flag("command-timeout", Duration, "5s", "how long a short command may take in all"),
    flag(
        "keepalive-time",
        Duration,
        "2s",
        "how long a connection may be silent before it is tried",
    ),
    flag("keepalive-timeout", Duration, "6s", "how long the answer to that may take"),
    flag("max-request-bytes", Int, "0", "the largest request to send; 0 is 2 MiB"),
    flag("max-recv-bytes", Int, "0", "the largest answer to take; 0 is 2 GiB"),
    flag("user", Text, "", "who asks, as NAME or NAME:PASSWORD"),
    flag("password", Text, "", "the password of --user"),
    flag("auth-jwt-token", Text, "", "a token to show instead of --user and --password"),
    flag("cacert", Text, "", "file of certificates that a member's own is checked against"),
    flag("cert", Text, "", "file of the certificate to show to members"),
    flag("key", Text, "", "file of its key"),
    flag(
        "insecure-transport",
        Bool,
        "true",
        "connect without TLS, unless an endpoint says https://",
    ),
    switch("insecure-skip-tls-verify", "take any certificate: for tests only"),
    short('d', flag("discovery-srv", Text, "", "domain whose SRV records name the endpoints")),
    flag("discovery-srv-name", Text, "", "suffix of the service's name in those records"),
    flag("insecure-discovery", Bool, "true", "take records that name endpoints without TLS"),
    switch("debug", "print the flags as they are understood"),
    SHOW_HELP,
];

const COMMANDS: &[Command] = &[
    command(
        "get",
        "KEY [RANGE_END]",
        "Read a key, or the keys from KEY up to RANGE_END",
        &[
            CONSISTENCY,
            switch("prefix", "all keys that begin with KEY"),
            switch("from-key", "all keys from KEY on"),
            flag("limit", Int, "0", "this many keys at most"),
            flag("rev", Int, "0", "as it was at this revision"),
            flag("order", Text, "", "ASCEND or DESCEND"),
            flag("sort-by", Text, "", "order by CREATE, KEY, MODIFY, VALUE or VERSION"),
            switch("keys-only", "leave the values out"),
            switch("count-only", "only how many there are; with -w fields"),
            switch("print-value-only", "leave the keys out; with -w simple"),
            flag("min-create-rev", Int, "0", "leave out what was created before this revision"),
            flag("max-create-rev", Int, "0", "leave out what was created after it"),
            flag("min-mod-rev", Int, "0", "leave out what was last changed before this revision"),
            flag("max-mod-rev", Int, "0", "leave out what was last changed after it"),
            switch("stream", "let the answer come in parts (RangeStream)"),
        ],
        Get,
    ),
    command(
        "put",
        "KEY [VALUE]",
        "Write a key; without VALUE it is read from standard input",
        &[
            flag("lease", Text, "0", "the lease that holds the key, in hexadecimal"),
            PREV_KV,
            switch("ignore-value", "keep the value that is there"),
            switch("ignore-lease", "keep the lease that is there"),
        ],
        Put,
    ),
    command(
        "del",
        "KEY [RANGE_END]",
        "Delete a key, or the keys from KEY up to RANGE_END",
        &[
            switch("prefix", "all keys that begin with KEY"),
            switch("from-key", "all keys from KEY on"),
            PREV_KV,
            switch("range", "do not wait two seconds before a range is deleted"),
        ],
        Del,
    ),
    command(
        "diff",
        "[PREFIX]",
        "Show which keys differ between two revisions, clusters or directories (not in etcd)",
        &[
            flag("rev", Int, "0", "the first revision; 0 is the newest"),
            flag("to-rev", Int, "0", "the second revision; 0 is the newest"),
            flag("to", Text, "", "the endpoint of another cluster, for the second revision"),
            flag("data-dir", Text, "", "read the first revision from a stopped member's directory"),
            flag("to-data-dir", Text, "", "read the second revision from such a directory"),
        ],
        Diff,
    ),
    command(
        "txn",
        "",
        "Do several things at once, if conditions hold, else others",
        &[short('i', switch("interactive", "say what is expected next"))],
        Txn,
    ),
    command(
        "compaction",
        "REVISION",
        "Drop the history before a revision",
        &[switch("physical", "wait until it is really gone")],
        Compaction,
    ),
    command(
        "watch",
        "[KEY] [RANGE_END] [-- COMMAND ARGS...]",
        "Show changes as they happen, or run a command for each",
        &[
            short('i', switch("interactive", "read lines `watch KEY` and `progress`")),
            switch("prefix", "all keys that begin with KEY"),
            flag("rev", Int, "0", "from this revision on"),
            PREV_KV,
            switch("progress-notify", "say now and then how far it is"),
        ],
        Watch,
    ),
    group(
        "lease",
        "Let keys end unless somebody keeps them alive",
        &[],
        &[
            command("grant", "SECONDS", "Make a lease", &[], LeaseGrant),
            command("revoke", "LEASE", "End a lease, and delete its keys", &[], LeaseRevoke),
            command(
                "timetolive",
                "LEASE",
                "Show how long a lease still lives",
                &[switch("keys", "and the keys that it holds")],
                LeaseTimeToLive,
            ),
            command("list", "", "Show all leases", &[], LeaseList),
            command(
                "keep-alive",
                "LEASE",
                "Keep a lease alive until this ends",
                &[switch("once", "only once")],
                LeaseKeepAlive,
            ),
        ],
    ),
    group(
        "member",
        "Show and change who is in the cluster",
        &[],
        &[
            command("list", "", "Show all members", &[CONSISTENCY], MemberList),
            command(
                "add",
                "NAME",
                "Let a new member come",
                &[PEER_URLS, switch("learner", "without a vote at first")],
                MemberAdd,
            ),
            command("remove", "MEMBER", "Remove a member, or an invitation", &[], MemberRemove),
            command(
                "update",
                "MEMBER",
                "Change where other members reach one",
                &[PEER_URLS],
                MemberUpdate,
            ),
            command("promote", "MEMBER", "Give a learner its vote", &[], MemberPromote),
            command(
                "invite",
                "",
                "Make a link: whoever follows it becomes a member (not in etcd)",
                &[
                    flag("uses", Int, "1", "how many may follow it"),
                    flag("ttl", Duration, "24h", "how long it is good"),
                    switch(
                        "vote",
                        "guests get a vote, which counts while the other voters are even",
                    ),
                    switch("learner", "nobody who follows it votes, servers included"),
                ],
                MemberInvite,
            ),
        ],
    ),
    group(
        "endpoint",
        "Ask single members how they are",
        &[CLUSTER],
        &[
            command("health", "", "Show whether each one serves", &[], EndpointHealth),
            command("status", "", "Show versions, sizes, leader and terms", &[], EndpointStatus),
            command(
                "hashkv",
                "",
                "Show a hash of all keys, which is the same on all members",
                &[flag("rev", Int, "0", "up to this revision")],
                EndpointHashKv,
            ),
        ],
    ),
    group(
        "alarm",
        "Show and clear alarms, such as that of a full disk",
        &[],
        &[
            command("list", "", "Show them", &[], AlarmList),
            command("disarm", "", "Clear them all", &[], AlarmDisarm),
        ],
    ),
    command(
        "defrag",
        "",
        "Give back the space that members do not use any more",
        &[CLUSTER],
        Defrag,
    ),
    command("move-leader", "MEMBER", "Let another member lead", &[], MoveLeader),
    group(
        "follow",
        "Look after a cluster that follows another one (not in etcd)",
        &[],
        &[command(
            "finish",
            "",
            "Stop the writes of the followed cluster, and let this one take them",
            &[],
            FollowFinish,
        )],
    ),
    group(
        "snapshot",
        "Make backups, look at them, and restore them",
        &[],
        &[
            command("save", "FILE", "Write all of a member's data to a file", &[], SnapshotSave),
            SNAPSHOT_RESTORE,
            SNAPSHOT_STATUS,
        ],
    ),
    command(
        "archive",
        "list|restore",
        "Restore any moment from what `kvorum server --archive` has written",
        &[],
        Archive,
    ),
    group(
        "downgrade",
        "Go back to an older version",
        &[],
        &[
            command("validate", "VERSION", "Show whether that is possible", &[], DowngradeValidate),
            command("enable", "VERSION", "Begin it", &[], DowngradeEnable),
            command("cancel", "", "End it", &[], DowngradeCancel),
        ],
    ),
    command(
        "lock",
        "NAME [COMMAND ARGS...]",
        "Hold a lock until this, or the command, ends",
        &[flag("ttl", Int, "10", "seconds after which it is free if this dies")],
        Lock,
    ),
    command(
        "elect",
        "ELECTION [PROPOSAL]",
        "Wait to be elected, or watch who is",
        &[short('l', switch("listen", "only watch"))],
        Elect,
    ),
    group(
        "auth",
        "Say whether users need permissions",
        &[],
        &[
            command("enable", "", "From now on they do", &[], AuthEnable),
            command("disable", "", "From now on everybody may do everything", &[], AuthDisable),
            command("status", "", "Show whether they do", &[], AuthStatus),
        ],
    ),
    group(
        "user",
        "Show and change users",
        &[],
        &[
            command(
                "add",
                "NAME[:PASSWORD]",
                "Add a user",
                &[
                    PASSWORD_FROM_TERMINAL,
                    flag("new-user-password", Text, "", "the password, if NAME does not say it"),
                    switch("no-password", "none: the user logs in by its certificate alone"),
                ],
                UserAdd,
            ),
            command("delete", "NAME", "Delete a user", &[], UserDelete),
            command(
                "get",
                "NAME",
                "Show the roles of a user",
                &[switch("detail", "and what they allow")],
                UserGet,
            ),
            command("list", "", "Show all users", &[], UserList),
            command(
                "passwd",
                "NAME",
                "Give a user another password",
                &[PASSWORD_FROM_TERMINAL],
                UserPasswd,
            ),
            command("grant-role", "NAME ROLE", "Give a user a role", &[], UserGrantRole),
            command("revoke-role", "NAME ROLE", "Take a role from a user", &[], UserRevokeRole),
        ],
    ),
    group(
        "role",
        "Show and change what roles allow",
        &[],
        &[
            command("add", "ROLE", "Add a role", &[], RoleAdd),
            command("delete", "ROLE", "Delete a role", &[], RoleDelete),
            command("get", "ROLE", "Show what a role allows", &[], RoleGet),
            command("list", "", "Show all roles", &[], RoleList),
            command(
                "grant-permission",
                "ROLE read|write|readwrite KEY [END_KEY]",
                "Let a role allow something",
                KEYS,
                RoleGrantPermission,
            ),
            command(
                "revoke-permission",
                "ROLE KEY [END_KEY]",
                "Do not let it any more",
                KEYS,
                RoleRevokePermission,
            ),
        ],
    ),
    command(
        "make-mirror",
        "DESTINATION",
        "Copy keys to another cluster, and all that changes",
        &[
            flag("prefix", Text, "", "only keys that begin so"),
            flag("rev", Int, "0", "only what changes from this revision on"),
            flag("dest-prefix", Text, "", "what they begin with there"),
            switch("no-dest-prefix", "leave the prefix out there"),
            flag("max-txn-ops", Int, "128", "changes of one transaction at most"),
        ],
        MakeMirror,
    ),
    group(
        "check",
        "Test what a cluster can do",
        &[],
        &[
            command(
                "perf",
                "",
                "Whether it keeps up with so many puts, for a minute",
                &[
                    flag(
                        "load",
                        Text,
                        "s",
                        "how many: s is 150 a second, m 1000, l 8000, xl 15000",
                    ),
                    flag("prefix", Text, "/etcdctl-check-perf/", "what its keys begin with"),
                    AUTO_COMPACT,
                    AUTO_DEFRAG,
                ],
                CheckPerf,
            ),
            command(
                "datascale",
                "",
                "How much memory the first endpoint takes for so many keys of 1 KiB",
                &[
                    flag(
                        "load",
                        Text,
                        "s",
                        "how many: s is 10000, m 100000, l 1000000, xl 3000000",
                    ),
                    flag("prefix", Text, "/etcdctl-check-datascale/", "what its keys begin with"),
                    AUTO_COMPACT,
                    AUTO_DEFRAG,
                ],
                CheckDatascale,
            ),
        ],
    ),
    VERSION,
    COMPLETION,
    OPTIONS,
    HELP,
];
