//! Tests users, roles and permissions. The real etcdctl must print the same for Kvorum's servers
//! and for its hub as for the real etcd.

use crate::common::Hub;
use crate::common::cluster::{self, Clients as _};
use crate::common::etcd::{CommandOutput, Etcd, find_binary, run};

/// The commands, in order. A leading `ann`, `root` or `NAME:PASSWORD` is the user to log in as.
const COMMANDS: &str = "
auth status
auth enable
user add root:rootpw
user grant-role root root
user add ann:annpw
user add ann:annpw
user add cert --no-password
role add team
role add team
role grant-permission team readwrite a c
role grant-permission team read d/ --prefix
role grant-permission team write e
role grant-permission team read y --from-key
role grant-permission team read b a
role grant-permission none read a
role get team
role get none
role get root
role list
user list
user grant-role ann team
user grant-role ann team
user grant-role ann none
user grant-role none team
user get ann
user get ann --detail
user get none
user revoke-role ann none
role revoke-permission team x
put a1 1
put c1 1
put d/1 1
auth status
auth enable
auth enable
auth status
root auth enable
put a1 2
get a1
watch a1
user list
compact 2
alarm list
lease list
lease grant 60
ann:wrong get a1
none:annpw get a1
cert:annpw get a1
ann put a1 2
ann put a1 3 --prev-kv
ann get a1
ann put c1 2
ann get a c
ann get a d
ann get a --prefix
ann get a --from-key
ann get c1 --consistency s
ann get y --from-key
ann get d/ --prefix
ann put d/1 2
ann put e 1
ann put e 1 --prev-kv
ann get e
ann del e
ann del e --prev-kv
ann del a c --range
ann watch c1
ann watch a d
ann compact 2
ann alarm list
ann alarm disarm
ann lease list
ann user list
ann user get ann
ann user get root
ann user add eve:evepw
ann role get team
ann role get root
ann role list
ann auth disable
ann endpoint hashkv
ann member list
root put c1 3
root get c1
root user get ann
root user delete root
root role delete root
root user revoke-role root root
root role revoke-permission team a c
ann get a1
root role grant-permission team read a1
ann get a1
ann put a1 5
root user revoke-role ann team
ann get a1
root user grant-role ann root
ann get c1
root role delete team
root user get ann
root user delete ann
ann get c1
root auth disable
auth status
get c1
user delete root
";

fn run_commands(etcdctl: &std::path::Path, address: &str) -> Vec<(String, CommandOutput)> {
    let lines = COMMANDS.lines().filter(|line| !line.is_empty());
    let printed = lines.map(|line| {
        let (first, rest) = line.split_once(' ').expect("a command has two words");
        let (user, command) = match first {
            "ann" => (Some("ann:annpw"), rest),
            "root" => (Some("root:rootpw"), rest),
            other if other.contains(':') => (Some(other), rest),
            _ => (None, line),
        };
        let user = user.iter().flat_map(|user| ["--user", user]);
        let args: Vec<&str> = user.chain(command.split(' ')).collect();
        let mut printed = run(etcdctl, address, &args, b"");
        // Ignore the listing itself, because member ids differ between clusters.
        if command.starts_with("member list") {
            printed.out.clear();
        }
        (line.to_owned(), printed)
    });
    printed.collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn commands_on_users_print_the_same_as_with_etcd() {
    let (etcd, etcdctl) = (find_binary("ETCD", "etcd"), find_binary("ETCDCTL", "etcdctl"));
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let cluster = cluster::start().await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    let theirs = run_commands(&etcdctl, &etcd.address);
    let mut differences = Vec::new();
    for address in [cluster.address("m2"), hub.address()] {
        for ((line, ours), (_, theirs)) in run_commands(&etcdctl, &address).iter().zip(&theirs) {
            if ours != theirs {
                differences.push(format!("{line}\n ours:   {ours:?}\n theirs: {theirs:?}"));
            }
        }
    }
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}
