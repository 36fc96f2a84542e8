//! A store that is deleted and begins anew leaves several histories in its archive.

use std::time::Duration;

use api::kv::PutRequest;
use api::session::Response;
use sidecar::archive::{RestorePoint, Settings, Users, parse_keep};
use storage::MemDirectory;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::archive::Rows;
use crate::bucket::{Bucket, Conditions};
use crate::host::{Member, Rng, run};
use crate::replica::put;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn settings(bucket: &Bucket) -> Settings {
    let archive = bucket.archive(watch::Sender::new(false));
    let keep = Some(parse_keep("48h,4d").expect("a policy"));
    Settings { archive, interval: Duration::from_secs(1), keep, origin: None }
}

/// Wakes a store, uploads after each put, and puts it to sleep.
async fn live(
    directory: MemDirectory,
    cluster: u64,
    settings: &Settings,
    puts: Vec<PutRequest>,
) -> MemDirectory {
    let member = Member::sleeper_of(directory, &mut Rng(cluster), &cluster.to_string());
    sleep(Duration::from_secs(3)).await;
    for put in puts {
        member.call::<Response>(put).await.expect("a put");
        member.sidecar.upload_once(settings, 1).await.expect("an upload");
    }
    member.crash().await
}

#[test]
fn an_earlier_history_stays_for_the_longest_period_of_keep_after_its_replacement() {
    run(async {
        let bucket = Bucket::new(0, Conditions::Honored, None);
        let settings = settings(&bucket);
        let histories = async || settings.archive.clusters().await.expect("a listing").len();
        live(MemDirectory::new(), 1, &settings, vec![put("old", 1); 20]).await;
        sleep(30 * DAY).await;
        let mut second = MemDirectory::new();
        for day in 0..4 {
            second = live(second, 2, &settings, vec![put("new", day)]).await;
            assert_eq!(histories().await, 2, "on day {day}");
            let (point, mut rows) = (RestorePoint::Revision(21), Rows::default());
            settings
                .archive
                .rebuild_store(point, None, Users::Newest, &mut rows)
                .await
                .expect("a restore");
            assert_eq!(rows.0.len(), 20);
            sleep(DAY + DAY / 24).await;
        }
        live(second, 2, &settings, vec![put("new", 4)]).await;
        assert_eq!(histories().await, 1);

        // A history that is too short for a second full state deletes with its first.
        for (cluster, count) in [(3, 2), (4, 2), (5, 2)] {
            sleep(5 * DAY).await;
            live(MemDirectory::new(), cluster, &settings, vec![put("short", 1)]).await;
            assert_eq!(histories().await, count, "history {cluster}");
        }
    });
}
