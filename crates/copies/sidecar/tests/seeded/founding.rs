//! Empty members form no cluster beside an archive that may have data, but they join one.

use std::time::Duration;

use api::kv::RangeRequest;
use sidecar::archive::Settings;
use storage::MemDirectory;
use tokio::time::sleep;

use crate::bucket::{Bucket, Conditions};
use crate::cluster::{self, Member};
use crate::host::{Rng, run};
use crate::replica::{assert_says, put};

const LONG: Duration = Duration::from_secs(60);

fn empty(count: usize) -> Vec<MemDirectory> {
    (0..count).map(|_| MemDirectory::new()).collect()
}

/// Starts members, and waits. The one with the index `late` is frozen.
async fn start(
    bucket: &Bucket,
    directories: Vec<MemDirectory>,
    rng: &mut Rng,
    late: Option<usize>,
) -> Vec<Member> {
    let members = cluster::start(directories, rng, |index, is_frozen| {
        is_frozen.send_replace(Some(index) == late);
        let (archive, interval) = (bucket.archive(is_frozen), Duration::from_secs(1));
        (None, Some(Settings { archive, interval, keep: None, origin: None }))
    });
    sleep(LONG).await;
    members
}

async fn crash(members: Vec<Member>) -> Vec<MemDirectory> {
    let mut directories = Vec::new();
    for member in members {
        directories.push(member.crash().await);
    }
    directories
}

#[test]
fn empty_members_form_no_cluster_beside_data_also_after_a_restart() {
    for count in [2, 3, 5] {
        run(async {
            let (bucket, rng) = (Bucket::new(0, Conditions::Honored, None), &mut Rng(1));
            crash(start(&bucket, empty(count), rng, None).await).await;
            let mut directories = empty(count);
            for _ in 0..2 {
                let members = start(&bucket, directories, rng, None).await;
                for member in &members {
                    assert_says(member.call(put("k", 1)).await, "holds the data of cluster");
                }
                directories = crash(members).await;
            }
        });
    }
}

#[test]
fn empty_members_form_their_cluster_only_once_the_archive_answers() {
    run(async {
        let bucket = Bucket::new(0, Conditions::Honored, None);
        bucket.state().is_away = true;
        let members = start(&bucket, empty(3), &mut Rng(1), None).await;
        assert_says(members[0].call(put("k", 1)).await, "until it can read its archive");
        bucket.state().is_away = false;
        sleep(LONG).await;
        members[0].call(put("k", 1)).await.expect("the cluster has formed");
    });
}

#[test]
fn a_late_member_joins_although_the_archive_has_data_or_is_away() {
    for (late, is_away) in [(0, false), (0, true), (2, false), (2, true)] {
        run(async {
            let bucket = Bucket::new(0, Conditions::Honored, None);
            let members = start(&bucket, empty(3), &mut Rng(1), Some(late)).await;
            members[1].call(put("k", 1)).await.expect("a majority has formed the cluster");
            bucket.state().is_away = is_away;
            members[late].is_frozen.send_replace(false);
            sleep(Duration::from_secs(5)).await;
            let read = RangeRequest { key: "k".into(), ..<_>::default() };
            members[late].call(read).await.expect("it has joined");
        });
    }
}
