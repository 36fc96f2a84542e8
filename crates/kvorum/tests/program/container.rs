//! Takes members through the life of a container image. Its start script decides by
//! `member/snap/db` and by etcd's words in the log whether a volume has a member.

use std::fs;

use crate::common::ctl::{ctl, try_ctl};
use crate::common::server::{Server, get, joiner, members, start_all};
use crate::common::wait::{eventually, until_ok};

const IS_ACCEPTED: &str = "established TCP streaming connection with remote peer";
const IS_FOREIGN: &str = r#""error":"cluster ID mismatch""#;

/// Repeats a command until the cluster takes it.
async fn insist(at: &Server, line: &str) -> String {
    until_ok(async || match try_ctl(at, line) {
        printed if printed.code == Some(0) => Ok(printed.out),
        printed => Err(format!("{line}: {printed:?}")),
    })
    .await
}

/// The start script of a member whose cluster runs at `others`. Returns the started member, and
/// whether it has kept its data.
async fn start_script(mut pod: Server, others: &[&Server]) -> (Server, bool) {
    if pod.data().join("member/snap/db").is_file() {
        let earlier = pod.printed().len();
        pod.start();
        let says = |words| pod.printed()[earlier..].contains(words);
        eventually("etcd's words", async || says(IS_ACCEPTED) || says(IS_FOREIGN)).await;
        if !says(IS_FOREIGN) {
            return (pod, true);
        }
        assert!(pod.terminate().success());
        fs::remove_dir_all(pod.data().join("member")).expect("wipe the member");
    }
    let list = insist(others[0], "member list").await;
    if let Some((id, _)) =
        list.lines().find(|line| line.contains(&pod.peer_url())).and_then(|it| it.split_once(','))
    {
        insist(others[0], &format!("member remove {id}")).await;
    }
    insist(others[0], &format!("member add {} --peer-urls={}", pod.name, pod.peer_url())).await;
    let mut pod = pod.with(&["--initial-cluster-state=existing"]);
    pod.start();
    (pod, false)
}

async fn assert_serves(pod: &Server, value: &str) {
    let read = async || pod.kv().range(get("k")).await.map_err(|_| pod.printed());
    assert_eq!(until_ok(read).await.into_inner().kvs[0].value, value);
}

#[tokio::test(flavor = "multi_thread")]
async fn members_start_restart_lose_volumes_scale_and_are_restored() {
    // A leader changes the members only after five election timeouts.
    let flags = ["--log-format=json", "--election-timeout=500", "--heartbeat-interval=50"];
    let mut pods: Vec<_> =
        members(&["a", "b", "c"]).into_iter().map(|it| it.with(&flags)).collect();
    start_all(&mut pods).await;
    let Ok([mut a, mut b, mut c]) = <[Server; 3]>::try_from(pods) else { unreachable!() };
    insist(&a, "put k saved").await;
    let backup = a.data().with_file_name("backup.db").display().to_string();
    ctl(&a, &["snapshot", "save", &backup]);
    insist(&a, "put k later").await;

    for is_volume_lost in [false, true] {
        assert_serves(&c, "later").await;
        c.kill();
        if is_volume_lost {
            fs::remove_dir_all(c.data()).expect("lose the volume");
        }
        let has_kept_data;
        (c, has_kept_data) = start_script(c, &[&a, &b]).await;
        assert_eq!(has_kept_data, !is_volume_lost);
    }
    assert_serves(&c, "later").await;

    let (mut d, _) = start_script(joiner("d", &[&a, &b, &c]).with(&flags), &[&a]).await;
    assert_serves(&d, "later").await;
    let id = d.status().await.expect("a status").header.member_id;
    insist(&a, &format!("member remove {id:x}")).await;
    let (status, printed) = d.wait_for_exit();
    assert!(status.success() && printed.contains("has been permanently removed from the cluster"));

    // Two members are restored, and the third returns with its old volume.
    for pod in [&mut a, &mut b, &mut c] {
        assert!(pod.terminate().success());
    }
    for pod in [&mut a, &mut b] {
        fs::remove_dir_all(pod.data().join("member")).expect("wipe the member");
        let (name, dir, url) = (&pod.name, pod.data(), pod.peer_url());
        let restore = format!(
            "snapshot restore {backup} --name {name} --data-dir {} --initial-cluster {} \
             --initial-advertise-peer-urls {url}",
            dir.display(),
            pod.cluster()
        );
        ctl(pod, &restore.split(' ').collect::<Vec<_>>());
        pod.start();
    }
    assert_serves(&a, "saved").await;
    let (c, has_kept_data) = start_script(c, &[&a, &b]).await;
    assert!(!has_kept_data && !a.printed().contains(IS_FOREIGN));
    assert_serves(&c, "saved").await;
}
