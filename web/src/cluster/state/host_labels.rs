//! Where each member runs. Only servers have client URLs, and a host at the edge names its members.

use api::cluster::{Member, MemberListRequest};
use api::session::Response;
use leptos::prelude::*;

use crate::browser::build;
use crate::cluster::rules::card::{Card, Location};
use crate::page::Page;
use crate::page::state::connection::Connection;
use crate::reactive::{effect, memo};

/// The kind of host that runs each member, in words, by the member's name.
pub(crate) type HostLabels = Memo<Vec<(String, &'static str)>>;

pub(crate) fn host_labels(page: Page, connection: Connection) -> HostLabels {
    let (listed, edge) = (RwSignal::new(Vec::<Member>::new()), RwSignal::new(Vec::new()));
    let is_remote = move |(name, card): &(String, Card)| {
        let is_here = matches!(card.location, Location::Here | Location::OtherTab);
        !is_here && card.state.runs() && page.members.is_voter(name)
    };
    let remote = memo(move || Vec::from_iter(page.members.cards().into_iter().filter(is_remote)));
    effect(move || {
        if !remote.read().is_empty() && connection.is_reachable.get() {
            connection.spawn(async move {
                edge.try_set(build::edge_members().await);
                let request = MemberListRequest { linearizable: false }.into();
                if let Ok(Response::MemberList(list)) = connection.request(&request).await.result {
                    listed.try_set(list.members);
                }
            });
        }
    });
    let label = move |(name, card): (String, Card)| {
        let urls = listed.read().iter().find(|it| it.name == name).map(|it| it.client_urls.len());
        let label = match (card.location, urls) {
            (Location::Here | Location::OtherTab, _) => card.location.text(),
            _ if !card.state.runs() => "",
            _ if edge.read().iter().any(|edge| *edge == name || edge == "*") => "at the edge",
            (Location::OtherBrowser | Location::OtherServer, Some(0)) => "elsewhere",
            (Location::OtherBrowser, Some(_)) => "on a server",
            (location, _) => location.text(),
        };
        (name, label)
    };
    memo(move || page.members.cards().into_iter().map(label).collect())
}
