//! Runs the program as a user does, on free ports and with etcd's clients. All tests are in one
//! program, because linking takes long.

#[path = "../common/mod.rs"]
mod common;

mod archive;
mod backup;
mod bad_input;
mod bucket;
mod cluster;
mod consoles;
mod ctl;
mod directories;
mod disk;
mod drop_in;
mod etcdctl;
mod follow;
mod from_etcd;
mod gateway;
mod grpc_proxy;
mod hub;
mod hub_clients;
mod leader;
mod limits;
mod locks;
mod maintenance;
mod membership;
mod open;
mod peers;
mod probes;
mod relay;
mod scripts;
mod server;
mod settings;
mod tls;
mod users;
mod wire;
