//! Decides where the endpoints of a command lead. A page reaches only its own cluster, so the
//! address of any other is refused: a command for that one must not run here.

use api::Error;
use api::cluster::{Member, MemberListResponse};
use ctl::MEMBER_SCHEME;

/// etcd's default addresses, which manuals and exams use. A cluster in the browser accepts them.
const LOOPBACK: [&str; 2] = ["127.0.0.1:2379", "localhost:2379"];

/// The endpoint of a cluster that has no address at all.
const PAGE: &str = "this-page";

/// The page that shows the terminal.
#[derive(Debug, Default)]
pub(crate) struct Page {
    /// The URL of the page's server or hub, unless a shell would find another cluster there.
    pub(crate) url: Option<String>,
    /// Whether the page's requests go to the server that it comes from.
    pub(crate) is_server: bool,
    /// Whether all members of the cluster are in this browser.
    pub(crate) is_in_browser: bool,
    /// The names of the members that the page runs.
    pub(crate) hosted: Vec<String>,
}

/// The way by which requests reach the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// Requests go where the page's own go.
    Any,
    /// Requests go to this member of the page.
    Hosted(String),
    /// The page cannot reach the member with this id, so another member passes requests on.
    Other(u64),
    /// Requests go to the backup that the page has opened.
    Backup,
}

impl Page {
    /// The endpoint of commands that name none.
    pub(crate) fn endpoint(&self) -> &str {
        self.url.as_deref().unwrap_or(if self.is_in_browser { LOOPBACK[0] } else { PAGE })
    }

    /// Whether an endpoint names this page's cluster as a whole.
    pub(crate) fn has_address(&self, endpoint: &str) -> bool {
        let loopback = LOOPBACK.into_iter().filter(|_| self.is_in_browser);
        loopback.chain([self.endpoint()]).any(|own| is_same(own, endpoint))
    }

    /// The route for endpoints, of which some may be those of members in `list`. Fails if any of
    /// them is not this cluster's.
    pub(crate) fn route(
        &self,
        endpoints: &[String],
        list: &MemberListResponse,
    ) -> Result<Route, Error> {
        let mut routes = Vec::new();
        for endpoint in endpoints {
            routes.push(match list.members.iter().find(|member| is_at(member, endpoint)) {
                _ if self.has_address(endpoint) => Route::Any,
                Some(member) if self.hosted.contains(&member.name) => {
                    Route::Hosted(member.name.clone())
                }
                Some(member) if self.is_server && member.id == list.header.member_id => Route::Any,
                Some(member) => Route::Other(member.id),
                None => return Err(self.refusal(endpoint)),
            });
        }
        let direct = routes.iter().find(|route| !matches!(route, Route::Other(_)));
        Ok(direct.or(routes.first()).cloned().unwrap_or(Route::Any))
    }

    fn refusal(&self, endpoint: &str) -> Error {
        Error::Invalid(format!(
            "{endpoint} is not an address of this page's cluster, which is at {}. This terminal \
             reaches no other: run the command in a shell, or without --endpoints and \
             ETCDCTL_ENDPOINTS if it is meant for this cluster",
            self.endpoint()
        ))
    }
}

/// Whether an endpoint is etcd's default address, and begins with this scheme.
pub(crate) fn is_loopback(endpoint: &str, scheme: &str) -> bool {
    endpoint.starts_with(scheme) && LOOPBACK.iter().any(|own| is_same(own, endpoint))
}

fn is_at(member: &Member, endpoint: &str) -> bool {
    endpoint.strip_prefix(MEMBER_SCHEME) == Some(&member.name)
        || member.client_urls.iter().any(|url| is_same(url, endpoint))
}

/// Whether two endpoints have the same host and port, by HTTP or HTTPS.
fn is_same(a: &str, b: &str) -> bool {
    host_and_port(a) == host_and_port(b)
}

fn host_and_port(endpoint: &str) -> String {
    let endpoint = endpoint.trim_end_matches('/').to_ascii_lowercase();
    // Courses for the exam put brackets around this address, and etcdctl accepts them.
    let endpoint = endpoint.replace("[127.0.0.1]", "127.0.0.1");
    let (address, default_port) = match endpoint.strip_prefix("http://") {
        Some(address) => (address, 80),
        None => (endpoint.strip_prefix("https://").unwrap_or(&endpoint), 443),
    };
    match address.contains(':') && !address.ends_with(']') {
        true => address.to_owned(),
        false => format!("{address}:{default_port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server() -> Page {
        Page { url: Some("https://etcd.example".into()), is_server: true, ..Page::default() }
    }

    /// The route in a cluster of the servers a and b and the tab c, where a has answered.
    fn route(page: &Page, endpoints: &str) -> Option<Route> {
        let mut list = MemberListResponse::default();
        for (id, name) in (1..).zip(["a", "b", "c"]) {
            let client_urls = (name != "c").then(|| format!("http://{name}:2379"));
            let client_urls = client_urls.into_iter().collect();
            list.members.push(Member { id, name: name.into(), client_urls, ..Member::default() });
        }
        list.header.member_id = 1;
        page.route(&endpoints.split(',').map(String::from).collect::<Vec<_>>(), &list).ok()
    }

    #[test]
    fn a_server_accepts_its_origin_and_the_urls_of_its_members() {
        for own in ["https://etcd.example/", "ETCD.example:443", "a:2379", "b:2379,a:2379"] {
            assert_eq!(route(&server(), own), Some(Route::Any), "{own}");
        }
        for (other, id) in [("https://b:2379", 2), ("member://c", 3)] {
            assert_eq!(route(&server(), other), Some(Route::Other(id)), "{other}");
        }
    }

    #[test]
    fn one_foreign_endpoint_refuses_the_command() {
        let foreign = ["127.0.0.1:2379", "a:2380", "http://etcd.example", "unix://a:2379"];
        for foreign in foreign.into_iter().chain(["a:2379,staging:2379", "member://d", "$URL"]) {
            assert_eq!(route(&server(), foreign), None, "{foreign}");
        }
    }

    #[test]
    fn a_cluster_in_the_browser_accepts_the_default_addresses() {
        let page = Page { is_in_browser: true, hosted: vec!["c".into()], ..Page::default() };
        for own in [
            "127.0.0.1:2379",
            "https://127.0.0.1:2379",
            "http://localhost:2379/",
            "[127.0.0.1]:2379",
        ] {
            assert!(page.has_address(own), "{own}");
        }
        assert!(!page.has_address("127.0.0.1:23790") && !page.has_address("localhost"));
        assert_eq!(route(&page, "member://c"), Some(Route::Hosted("c".into())));
        assert_eq!(route(&page, "a:2379"), Some(Route::Other(1)));
    }

    #[test]
    fn the_default_endpoint_is_always_accepted() {
        for page in [server(), Page::default(), Page { is_in_browser: true, ..Page::default() }] {
            assert!(page.has_address(page.endpoint()), "{page:?}");
        }
    }
}
