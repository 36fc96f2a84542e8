//! Replicas whose members run without `--follow`. The invariant: a linearizable read is current, or
//! fails.

use std::time::Duration;

use api::Result;
use api::follow::FinishRequest;
use api::kv::{RangeRequest, RangeResponse};
use api::maintenance::{MoveLeaderRequest, StatusRequest, StatusResponse};
use storage::MemDirectory;
use tokio::time::sleep;

use crate::cluster::{self, Member};
use crate::host::{Rng, run};
use crate::replica::{assert_says, put};
use crate::source::{Cluster, all_keys};

const UNFED: &str = "kvorum: this replica may be out of date, and refuses linearizable reads";

/// Starts a replica, of whose members the first may run without following.
async fn start(source: &Cluster, directories: Vec<MemDirectory>, all_follow: bool) -> Vec<Member> {
    let tasks = |index, _| ((all_follow || index > 0).then(|| source.source("", true)), None);
    let members = cluster::start(directories, &mut Rng(all_follow.into()), tasks);
    sleep(Duration::from_secs(10)).await;
    members
}

/// Loads a replica, and restarts it with a first member that does not follow.
async fn restarted(source: &Cluster, count: usize) -> Vec<Member> {
    source.state().write(vec![put("old", 1).into()]);
    let mut directories = Vec::new();
    for member in start(source, (0..count).map(|_| MemDirectory::new()).collect(), true).await {
        directories.push(member.crash().await);
    }
    start(source, directories, false).await
}

async fn count_keys(member: &Member, serializable: bool) -> Result<usize> {
    let answer = member.call(RangeRequest { serializable, ..all_keys("") }).await?;
    Ok(RangeResponse::try_from(answer).expect("a range").kvs.len())
}

async fn status(member: &Member) -> StatusResponse {
    member.call(StatusRequest {}).await.expect("status").try_into().expect("a status")
}

async fn assert_status(member: &Member, words: &str) {
    let lines = status(member).await.errors.join("\n");
    assert!(lines.contains(words), "{lines}");
}

async fn move_leader(members: &[Member], to: usize) {
    let target_id = status(&members[to]).await.header.member_id;
    for member in members {
        // Only the leader accepts this.
        drop(member.call(MoveLeaderRequest { target_id }).await);
    }
    assert_eq!(status(&members[to]).await.leader, target_id);
}

#[test]
fn a_replica_that_is_restarted_without_following_says_so() {
    run(async {
        let source = Cluster::new(0, false);
        let member = &restarted(&source, 1).await[0];
        source.state().write(vec![put("new", 1).into()]);
        assert_says(count_keys(member, false).await, UNFED);
        assert_eq!(count_keys(member, true).await, Ok(1));
        assert_status(member, "follows cluster 7: is fed by nobody").await;
    });
}

#[test]
fn all_members_say_so_while_one_leads_that_does_not_follow() {
    run(async {
        let source = Cluster::new(0, false);
        let members = restarted(&source, 3).await;
        move_leader(&members, 0).await;
        sleep(Duration::from_secs(2)).await;
        for member in &members {
            assert_says(count_keys(member, false).await, UNFED);
            assert_eq!(count_keys(member, true).await, Ok(1));
            assert_status(member, "is fed by nobody").await;
        }
        assert_says(members[1].call(FinishRequest { force: false }).await, "fed by nobody");
        assert!(source.state().alarms.is_empty());

        source.state().write(vec![put("new", 1).into()]);
        move_leader(&members, 1).await;
        for member in &members[1..] {
            assert_eq!(count_keys(member, false).await, Ok(2));
        }
        assert_says(count_keys(&members[0], false).await, "this member runs without --follow");
        assert_status(&members[0], "cannot tell whether it is current").await;

        members[2].call(FinishRequest { force: false }).await.expect("finish");
        for member in &members {
            assert_eq!(count_keys(member, false).await, Ok(2));
        }
        sleep(Duration::from_secs(2)).await;
        for member in &members {
            assert_eq!(status(member).await.errors, [""; 0]);
        }
    });
}
