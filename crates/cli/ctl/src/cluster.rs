//! Cluster-wide commands: `member`, `alarm`, `move-leader` and `downgrade`.

use api::Bytes;
use api::auth::AuthStatusRequest;
use api::cluster::*;
use api::lease::LeaseGrantRequest;
use api::maintenance::*;

use crate::Action;
use crate::go;
use crate::host::Host;
use crate::keys::is_serializable;
use crate::methods;
use crate::print::{Format, table};
use crate::shell::{Failure, Shell, member_id, text};

/// The notice with an invitation to a cluster that has users.
const GUEST_NOTICE: &str = "Note: roles do not restrict a guest. It is a member, and so is trusted \
    like root: it holds all values, password hashes and tokens.\n";

/// The notice after the names of the members without a key.
const KEYLESS_NOTICE: &str = "Each gets one when it connects, once all servers have run at \
    the same time. Until then others can pose as it; `member remove --without-key` removes such \
    guests.";

pub(crate) async fn list<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let linearizable = !is_serializable(&shell.input)?;
    let client = shell.connect().await?;
    let answer = client.call::<methods::MemberList>(MemberListRequest { linearizable }).await?;
    let mut rows: Vec<Vec<String>> = answer.members.iter().map(row).collect();
    let keyless = answer.members.iter().filter(|member| member.lacks_key);
    let keyless: Vec<String> = keyless.map(|member| go::shown(&member.name)).collect();
    if !keyless.is_empty() {
        let names = keyless.join(", ");
        let notice = format!("Note: these members have no key yet: {names}. {KEYLESS_NOTICE}\n");
        client.host.print_error(notice.as_bytes());
    }
    rows.extend(answer.invitations.iter().map(invitation_row));
    if client.format == Format::Table {
        let headings = ["ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"];
        return client.print(Some(table(&headings, &rows).into()));
    }
    client.show(&answer, || lines(&rows).into())
}

fn row(member: &Member) -> Vec<String> {
    vec![
        format!("{:x}", member.id),
        match member.name.is_empty() {
            true => "unstarted",
            false if member.is_guest => "guest",
            false => "started",
        }
        .into(),
        member.name.clone(),
        member.peer_urls.join(","),
        member.client_urls.join(","),
        member.is_learner.to_string(),
    ]
}

/// The row for an invitation link that is still valid. Its name column shows the remaining uses.
fn invitation_row(invitation: &Invitation) -> Vec<String> {
    let name = format!("{} may come", invitation.uses.max(1));
    let empty = String::new;
    let learner = invitation.is_learner.to_string();
    vec![format!("{:x}", invitation.id), "invited".into(), name, empty(), empty(), learner]
}

/// Formats rows as lines with commas between the items.
pub(crate) fn lines(rows: &[Vec<String>]) -> String {
    let line = |row: &Vec<String>| row.iter().map(|item| go::shown(item)).collect::<Vec<_>>();
    rows.iter().map(|row| line(row).join(", ") + "\n").collect()
}

pub(crate) async fn add<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let name = match &*shell.input.args {
        [] => return Err(Failure::args("member name not provided")),
        [name] => text(name),
        args => {
            let urls = args.iter().map(text).filter(|arg| arg.to_lowercase().starts_with("http"));
            let hints = urls.map(|url| format!(", did you mean --peer-urls={url}"));
            return Err(Failure::args(
                "too many arguments".to_owned() + &hints.collect::<String>(),
            ));
        }
    };
    let peer_urls = peer_urls(&shell)?;
    let client = shell.connect().await?;
    let is_learner = client.input.is_on("learner");
    let request = MemberAddRequest { peer_urls, is_learner, ..<_>::default() };
    let answer = client.call::<methods::MemberAdd>(request).await?;
    client.show(&answer, || {
        let (id, learner) =
            answer.member.as_ref().map(|m| (m.id, m.is_learner)).unwrap_or_default();
        let learner = if learner { " as learner " } else { " " };
        let cluster = answer.header.cluster_id;
        let initial_cluster = answer.members.iter().flat_map(|member| {
            let name = if member.id == id { &name } else { &member.name };
            member.peer_urls.iter().map(move |url| format!("{name}={url}"))
        });
        let initial_cluster = go::quoted(initial_cluster.collect::<Vec<_>>().join(",").as_bytes());
        let (name, urls) = (&name, client.input.text("peer-urls"));
        let (name, urls) = (go::quoted(name.as_bytes()), go::quoted(urls.as_bytes()));
        format!(
            "Member {id:16x} added{learner}to cluster {cluster:16x}\n\n\
             ETCD_NAME={name}\n\
             ETCD_INITIAL_CLUSTER={initial_cluster}\n\
             ETCD_INITIAL_ADVERTISE_PEER_URLS={urls}\n\
             ETCD_INITIAL_CLUSTER_STATE=\"existing\"\n"
        )
        .into()
    })
}

pub(crate) async fn invite<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    if !shell.input.args.is_empty() {
        return Err(Failure::args("member invite command accepts no arguments"));
    }
    let client = shell.connect().await?;
    let Ok(uses) = u32::try_from(client.input.number("uses")) else {
        return Err(Failure::args("--uses must be a small number"));
    };
    let ttl = i64::try_from(client.input.duration("ttl").as_secs()).unwrap_or(i64::MAX);
    let endpoint = client.endpoints().first().cloned().unwrap_or_default();
    let (scheme, address) = crate::split_endpoint(&endpoint).map_err(Failure::args)?;
    let lease = client.call::<methods::LeaseGrant>(LeaseGrantRequest::of_invitation(ttl)).await?.id;
    let (is_learner, votes) = (client.input.is_on("learner"), client.input.is_on("vote"));
    let invitation = Some(Invitation { uses, lease, is_learner, votes, ..Invitation::default() });
    let request = MemberAddRequest { invitation, ..MemberAddRequest::default() };
    let answer = client.call::<methods::MemberAdd>(request).await?;
    // The link must be printed even if this call fails; the notice is then printed as well.
    let auth = client.call::<methods::AuthStatus>(AuthStatusRequest {}).await;
    if !auth.is_ok_and(|auth| !auth.enabled) {
        client.host.print_error(GUEST_NOTICE.as_bytes());
    }
    client.show(&answer, || {
        let key = answer.invitation.as_ref().map(|created| Invitation::text(&created.key));
        let scheme = if scheme.is_empty() { "http" } else { &scheme };
        format!("{scheme}://{address}/#join={}\n", key.unwrap_or_default()).into()
    })
}

pub(crate) async fn remove<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let id = match (shell.input.is_on("without-key"), &*shell.input.args) {
        (true, []) => None,
        (true, _) => return Err(Failure::args("--without-key takes no member ID")),
        (false, args) => Some(parse_member_id(args)?),
    };
    let client = shell.connect().await?;
    let ids = match id {
        Some(id) => vec![id],
        None => {
            let list = client.call::<methods::MemberList>(MemberListRequest { linearizable: true });
            keyless_members(&list.await?.members)?
        }
    };
    if ids.is_empty() {
        client.host.print_error(b"All members have a key.\n");
    }
    for id in ids {
        let answer = client.call::<methods::MemberRemove>(MemberRemoveRequest { id }).await?;
        let cluster = answer.header.cluster_id;
        let text = || format!("Member {id:16x} removed from cluster {cluster:16x}\n").into();
        client.show(&answer, text)?;
        if let Some(warning) = Invitation::warning(answer.invitations.iter().map(|open| open.id)) {
            let note = format!("Note: {warning} `member remove` takes their IDs, too.\n");
            client.host.print_error(note.as_bytes());
        }
    }
    Ok(())
}

/// The ids of the members without a key. Only guests are removed in this way: a server has none
/// only while one is down.
fn keyless_members(members: &[Member]) -> Result<Vec<u64>, Failure> {
    let keyless = || members.iter().filter(|member| member.lacks_key);
    if members.iter().all(|member| member.lacks_key || member.name.is_empty()) {
        return Err(Failure::error(
            "no member has a key yet. They get them once all servers run at the same time: start \
             those that are down, or remove them",
        ));
    }
    match keyless().find(|member| !member.is_guest) {
        Some(Member { name, id, .. }) => Err(Failure::error(format!(
            "member {name} has no key yet, and is no guest. Start it, so that it gets one, \
             or remove it by its ID, {id:x}"
        ))),
        None => Ok(keyless().map(|member| member.id).collect()),
    }
}

pub(crate) async fn update<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let id = parse_member_id(&shell.input.args)?;
    let peer_urls = peer_urls(&shell)?;
    let client = shell.connect().await?;
    let answer =
        client.call::<methods::MemberUpdate>(MemberUpdateRequest { id, peer_urls }).await?;
    let cluster = answer.header.cluster_id;
    client.show(&answer, || format!("Member {id:16x} updated in cluster {cluster:16x}\n").into())
}

pub(crate) async fn promote<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let id = parse_member_id(&shell.input.args)?;
    let client = shell.connect().await?;
    let answer = client.call::<methods::MemberPromote>(MemberPromoteRequest { id }).await?;
    let cluster = answer.header.cluster_id;
    client.show(&answer, || format!("Member {id:16x} promoted in cluster {cluster:16x}\n").into())
}

fn parse_member_id(args: &[Bytes]) -> Result<u64, Failure> {
    let [id] = args else { return Err(Failure::args("member ID is not provided")) };
    member_id(id)
        .map_err(|why| Failure::args(format!("bad member ID arg ({why}), expecting ID in Hex")))
}

fn peer_urls<H>(shell: &Shell<'_, H>) -> Result<Vec<String>, Failure> {
    match shell.input.text("peer-urls") {
        "" => Err(Failure::args("member peer urls not provided")),
        urls => Ok(urls.split(',').map(str::to_owned).collect()),
    }
}

pub(crate) async fn alarm<H: Host>(shell: Shell<'_, H>, action: Action) -> Result<(), Failure> {
    let disarm = action == Action::AlarmDisarm;
    if !shell.input.args.is_empty() {
        let name = if disarm { "disarm" } else { "list" };
        return Err(Failure::args(format!("alarm {name} command accepts no arguments")));
    }
    let client = shell.connect().await?;
    let mut answer = client.call::<methods::Alarm>(AlarmRequest::default()).await?;
    if disarm {
        // The API cannot clear all alarms at once, so clear each, and collect the results in an
        // empty response. That response is printed without a header.
        for AlarmMember { member_id, alarm } in std::mem::take(&mut answer).alarms {
            let action = AlarmAction::Deactivate.into();
            let cleared = client.call::<methods::Alarm>(AlarmRequest { action, member_id, alarm });
            answer.alarms.extend(cleared.await?.alarms);
        }
    }
    client.show(&answer, || {
        let line = |alarm: &AlarmMember| {
            format!("memberID:{} alarm:{}\n", alarm.member_id, alarm.alarm().name())
        };
        answer.alarms.iter().map(line).collect::<String>().into()
    })
}

pub(crate) async fn move_leader<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let [target] = &*shell.input.args else {
        return Err(Failure::args("move-leader command needs 1 argument"));
    };
    let target_id = member_id(target).map_err(Failure::args)?;
    let client = shell.connect().await?;
    for endpoint in client.endpoints() {
        let member = client.connect_to(endpoint)?;
        let status = client.call_at::<methods::Status>(&member, StatusRequest {}).await?;
        let leader = status.leader;
        if status.header.member_id != leader {
            continue;
        }
        let request = MoveLeaderRequest { target_id };
        let answer = client.call_at::<methods::MoveLeader>(&member, request).await?;
        return client.show(&answer, || {
            format!("Leadership transferred from {leader:x} to {target_id:x}\n").into()
        });
    }
    let endpoints = client.endpoints().join(" ");
    Err(Failure::args(format!("no leader endpoint given at [{endpoints}]")))
}

pub(crate) async fn downgrade<H: Host>(shell: Shell<'_, H>, action: Action) -> Result<(), Failure> {
    let (action, name) = match action {
        Action::DowngradeValidate => (DowngradeAction::Validate, "validate"),
        Action::DowngradeEnable => (DowngradeAction::Enable, "enable"),
        _ => (DowngradeAction::Cancel, "cancel"),
    };
    let version = match &*shell.input.args {
        _ if action == DowngradeAction::Cancel => String::new(),
        [] => return Err(Failure::args("TARGET_VERSION not provided")),
        [version] if version.is_empty() => {
            return Err(Failure::args("target version not provided"));
        }
        [version] => text(version),
        _ => return Err(Failure::args("too many arguments")),
    };
    let client = shell.connect().await?;
    let request = DowngradeRequest { action: action.into(), version };
    let answer = client.call::<methods::Downgrade>(request).await?;
    client.show(&answer, || {
        format!("Downgrade {name} success, cluster version {}\n", answer.version).into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_neither_forges_a_row_nor_steers_the_terminal() {
        let member = Member { id: 1, name: "a\n2, \x1b[2J\u{9b}".into(), ..<_>::default() };
        let (rows, shown) = ([row(&member)], r#""a\n2, \x1b[2J\u009b""#);
        assert_eq!(lines(&rows), format!("1, started, {shown}, , , false\n"));
        assert!(table(&[""; 6], &rows).contains(shown));
        assert_eq!(go::escaped(&member.name), "a\n2, \\x1b[2J\\u009b");
    }

    #[test]
    fn only_guests_are_removed_for_lacking_a_key() {
        let member = |id, is_guest, lacks_key| Member {
            id,
            is_guest,
            lacks_key,
            name: "m".into(),
            ..<_>::default()
        };
        let upgraded = [member(1, false, false), member(2, true, true), member(3, true, false)];
        assert_eq!(keyless_members(&upgraded).ok(), Some(vec![2]));
        assert!(keyless_members(&[member(1, false, true), member(2, true, false)]).is_err());
    }
}
