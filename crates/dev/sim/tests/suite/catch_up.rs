//! A member that was down for a long time catches up on a slow link while clients write.
//!
//! This simulates a store of 2 GiB, 10,000 puts per second, and a link of 200 Mbit/s with a latency
//! of 150 ms. Times are unchanged. Sizes and numbers are 256 times smaller, except for the size of
//! a put:
//!
//! ```text
//!                        real                     simulated
//!  store                 2 GiB                    8 MiB
//!  puts of 200 bytes     10,000/s                 39/s
//!  link                  25,000 bytes/ms          97 bytes/ms
//!  a snapshot piece      512 KiB                  2 KiB
//!  changes in memory     20,000 rows, 16 MiB      78 rows, 64 KiB
//!  entries in the log    5000 entries, 64 MiB     19 entries, 256 KiB
//! ```
//!
//! The link needs 86 s for 2 GiB. In this time there are 860,000 more puts, which take another 7 s.

use api::kv::PutRequest;
use api::session::{Call, ClientMessage, Request};
use node::StorageLimits;
use sim::{Cluster, Links, Settings};
use storage::Crash;

const SCALE: usize = 256;
const STORE_BYTES: usize = 2 * 1024 * 1024 * 1024 / SCALE;
const LINK_BYTES_PER_MS: u64 = 25_000 / SCALE as u64;
const PUTS_PER_SECOND: u64 = 10_000 / SCALE as u64;

fn put(cluster: &mut Cluster, id: u64, bytes: usize) {
    let (key, value) = (format!("k{id}").into(), vec![b'x'; bytes].into());
    let request = Request::Put(PutRequest { key, value, ..PutRequest::default() });
    assert!(cluster.send_message("1", &ClientMessage::Request(Call::new(id, request))));
}

/// The number of committed entries that member 3 has not applied.
fn lag(cluster: &Cluster) -> u64 {
    let view = |machine| cluster.node(machine).and_then(node::Node::raft_view);
    let (leader, follower) = (view("1").unwrap(), view("3"));
    leader.commit - follower.map_or(0, |view| view.applied)
}

#[test]
fn a_follower_far_behind_catches_up() {
    let native = StorageLimits::NATIVE;
    let limits = StorageLimits {
        flush_rows: native.flush_rows / SCALE,
        flush_bytes: native.flush_bytes / SCALE,
        flush_entries: native.flush_entries / SCALE as u64,
        keep_entries: native.keep_entries / SCALE as u64,
        keep_bytes: native.keep_bytes / SCALE,
        piece_bytes: native.piece_bytes / SCALE,
        ..native
    };
    let settings =
        Settings { latency_ms: 150, links: Links::Direct, limits, ..Settings::default() };
    let mut cluster = Cluster::new(settings);
    let names = ["1", "2", "3"].map(String::from);
    for name in &names {
        cluster.add(name, name, "default", "token", &names);
        cluster.start(name).unwrap();
    }
    assert!(cluster.run_to(10_000, Cluster::has_leader));
    cluster.crash("3", Crash::Keep);
    let mut puts = 0;
    // Fill the store. Each key takes about 480 bytes, so four keys make one snapshot piece (the
    // part of a snapshot that is sent in one message).
    while puts < (STORE_BYTES / 480) as u64 {
        puts += 1;
        put(&mut cluster, puts, 450);
        cluster.run_until(cluster.now() + 1);
    }
    cluster.run_until(cluster.now() + 1000);

    cluster.net.throttle("3", Some(LINK_BYTES_PER_MS));
    cluster.start("3").unwrap();
    let started = cluster.now();
    let mut was_unlinked = false;
    // The member has caught up when it lacks at most the puts of one second.
    while cluster.now() < started + 5000 || lag(&cluster) > PUTS_PER_SECOND {
        let elapsed = cluster.now() - started;
        assert!(elapsed < 130_000, "{} entries are missing after {elapsed} ms", lag(&cluster));
        puts += 1;
        put(&mut cluster, puts, 200);
        cluster.run_until(cluster.now() + 1000 / PUTS_PER_SECOND);
        // In the middle of the transfer, the link is lost for a while.
        if elapsed > 50_000 && !std::mem::replace(&mut was_unlinked, true) {
            cluster.unlink("3");
            cluster.run_until(cluster.now() + 5000);
            cluster.link("3");
        }
    }
}
