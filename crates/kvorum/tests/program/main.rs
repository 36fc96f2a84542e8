//! End-to-end tests that run the `kvorum` binary on free ports and use it with etcd's clients. They
//! share one test binary, because linking is slow.

#[path = "../common/mod.rs"]
mod common;

mod archive;
mod archive_storage;
mod backup;
mod bad_input;
mod bench;
mod bucket;
mod cluster;
mod connections;
mod consoles;
mod credentials;
mod ctl;
mod ctl_sessions;
mod directories;
mod disk;
mod drop_in;
mod etcd_cluster;
mod etcdctl;
mod faults;
mod follow;
mod follow_failures;
mod from_etcd;
mod gateway;
mod grpc_proxy;
mod histories;
mod hub;
mod hub_clients;
mod leader;
mod library;
mod limits;
mod locks;
mod maintenance;
mod membership;
mod memory;
mod moves;
mod open;
mod operators;
mod peers;
mod probes;
mod recovery;
mod relay;
mod restore;
mod routes;
mod scripts;
mod secrets;
mod server;
mod settings;
mod slow_watchers;
mod take_over;
mod tls;
mod usage;
mod users;
mod wire;
