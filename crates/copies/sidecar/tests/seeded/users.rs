//! A restore takes the newest users of its archive, also from a later history.

use std::time::Duration;

use api::auth::{AuthUserAddRequest, AuthUserDeleteRequest, UserAddOptions};
use api::session::{Request, Response};
use sidecar::archive::{Rebuilt, RestorePoint, Settings, Users};
use sidecar::now_ms;
use storage::MemDirectory;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::archive::Rows;
use crate::bucket::{Bucket, Conditions};
use crate::host::{Member, Rng, run};
use crate::replica::put;

fn add(name: &str) -> Request {
    let options = Some(UserAddOptions { no_password: true });
    AuthUserAddRequest { name: name.into(), options, ..<_>::default() }.into()
}

/// Archives a new history, with an upload after each request. Returns the times after these.
async fn live(settings: &Settings, cluster: u64, requests: Vec<Request>) -> Vec<u64> {
    let member = Member::sleeper_of(MemDirectory::new(), &mut Rng(cluster), &cluster.to_string());
    sleep(Duration::from_secs(3)).await;
    let mut times = Vec::new();
    for request in requests {
        member.call::<Response>(request).await.expect("a request");
        member.sidecar.upload_once(settings, 1).await.expect("an upload");
        times.push(now_ms());
        sleep(Duration::from_secs(10)).await;
    }
    member.crash().await;
    times
}

fn names(rebuilt: &Rebuilt) -> Vec<&str> {
    rebuilt.unversioned.auth.users.iter().map(|user| user.name.as_str()).collect()
}

#[test]
fn a_deleted_user_comes_back_only_if_that_is_asked_for() {
    run(async {
        let archive = Bucket::new(0, Conditions::Honored, None).archive(watch::Sender::new(false));
        let interval = Duration::from_secs(1);
        let settings = Settings { archive: archive.clone(), interval, keep: None, origin: None };
        let delete = AuthUserDeleteRequest { name: "former".into() }.into();
        let first = vec![add("former"), put("k", 1).into(), put("k", 2).into(), delete, add("ann")];
        let time_ms = live(&settings, 1, first).await[1];
        let cluster = archive.choose(None).await.expect("one cluster");
        // Later come a history without users, and one with others.
        for (number, later, newest) in [(2, None, "ann"), (3, Some(add("bob")), "bob")] {
            let requests = later.into_iter().chain([put("other", 1).into()]).collect();
            live(&settings, number, requests).await;
            for point in [RestorePoint::Time(time_ms), RestorePoint::Revision(2)] {
                for (users, expected) in [(Users::Newest, newest), (Users::OfMoment, "former")] {
                    let rows = &mut Rows::default();
                    let of_cluster = archive.rebuild(&cluster, point, users, rows).await.unwrap();
                    assert_eq!(names(&of_cluster), [expected], "{point:?}");
                    let of_store = archive.rebuild_store(point, Some(time_ms), users, rows).await;
                    assert_eq!(names(&of_store.unwrap().unwrap()), [expected], "{point:?}");
                }
            }
        }
    });
}

#[test]
fn a_cluster_that_ran_beside_the_restored_one_revives_no_user() {
    run(async {
        let archive = Bucket::new(0, Conditions::Honored, None).archive(watch::Sender::new(false));
        let interval = Duration::from_secs(1);
        let settings = Settings { archive: archive.clone(), interval, keep: None, origin: None };
        let delete = AuthUserDeleteRequest { name: "former".into() }.into();
        let original = vec![add("former"), put("k", 1).into(), delete, put("k", 2).into()];
        // The other cluster begins before the deletion, and is written last.
        let beside = async {
            sleep(Duration::from_secs(8)).await;
            let cluster = archive.choose(None).await.expect("one cluster");
            let puts = (1..=5).map(|value| put("other", value).into());
            live(&settings, 2, [add("former")].into_iter().chain(puts).collect()).await;
            cluster
        };
        let (_, cluster) = tokio::join!(live(&settings, 1, original), beside);
        for point in [RestorePoint::Newest, RestorePoint::Revision(2)] {
            let rows = &mut Rows::default();
            let rebuilt = archive.rebuild(&cluster, point, Users::Newest, rows).await.unwrap();
            assert!(names(&rebuilt).is_empty(), "{point:?}");
        }
    });
}
