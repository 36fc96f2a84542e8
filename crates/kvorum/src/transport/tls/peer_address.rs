//! Checks that the certificate of a peer is for the address from which the peer connects.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::{StreamExt as _, stream};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use x509_parser::extensions::GeneralName;

use super::certificate::ip_address;

/// The time limit for all lookups. It is below the limit of a handshake, so that the refusal of a
/// peer names its reason even if the name server hangs.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(8);
/// The most lookups at a time for one connection. Each needs a thread.
const CONCURRENT_LOOKUPS: usize = 16;

/// Resolves names and addresses. Its functions block.
#[derive(Clone, Copy)]
pub(super) struct Resolver {
    addresses_of: fn(&str) -> Vec<IpAddr>,
    name_of: fn(IpAddr) -> Option<String>,
}

impl Resolver {
    pub(super) const SYSTEM: Self = Self {
        addresses_of: |name| dns_lookup::lookup_host(name).into_iter().flatten().collect(),
        name_of: |address| dns_lookup::lookup_addr(&address).ok(),
    };
}

/// The addresses and DNS names in a certificate.
pub(super) struct Hosts {
    addresses: Vec<IpAddr>,
    names: Vec<String>,
}

impl Hosts {
    pub(super) fn new(alternative_names: &[GeneralName<'_>]) -> Self {
        let mut hosts = Self { addresses: Vec::new(), names: Vec::new() };
        for name in alternative_names {
            match name {
                GeneralName::IPAddress(bytes) => hosts.addresses.extend(ip_address(bytes)),
                GeneralName::DNSName(name) => hosts.names.push((*name).to_owned()),
                _ => {}
            }
        }
        hosts
    }

    /// Refuses a peer at an address that is none of these hosts. As in etcd, a certificate without
    /// hosts fits every address.
    pub(super) async fn check(self, from: IpAddr, resolver: Resolver) -> Result<()> {
        let (Self { addresses, names }, from) = (self, from.to_canonical());
        if addresses.contains(&from) || addresses.is_empty() && names.is_empty() {
            return Ok(());
        }
        let note = match timeout(LOOKUP_TIMEOUT, resolves(names.clone(), from, resolver)).await {
            Ok(true) => return Ok(()),
            Ok(false) => "",
            Err(_) => " (the lookup of the names timed out)",
        };
        let hosts: Vec<String> = addresses.iter().map(IpAddr::to_string).chain(names).collect();
        bail!(
            "the peer connects from {from}, but its certificate is for {hosts:?}{note}; add the \
             address to the certificate, or start with --peer-skip-client-san-verification"
        )
    }
}

/// Whether one of the names has this address, or the address has one of the names. A wildcard can
/// match only in the second way.
async fn resolves(names: Vec<String>, from: IpAddr, resolver: Resolver) -> bool {
    if names.is_empty() {
        return false;
    }
    let forward = names.iter().filter(|name| !name.starts_with("*.")).cloned().map(Some);
    let lookups: Vec<Option<String>> = [None].into_iter().chain(forward).collect();
    let names: Arc<[String]> = names.into();
    let look_up = move |name: Option<String>| {
        let names = names.clone();
        spawn_blocking(move || match name {
            Some(name) => (resolver.addresses_of)(&name).iter().any(|at| at.to_canonical() == from),
            None => (resolver.name_of)(from).is_some_and(|own| has_name(&names, &own)),
        })
    };
    let mut answers = stream::iter(lookups).map(look_up).buffer_unordered(CONCURRENT_LOOKUPS);
    while let Some(answer) = answers.next().await {
        if answer.unwrap_or(false) {
            return true;
        }
    }
    false
}

/// Whether a host has one of these names. As in etcd, a wildcard covers any number of labels.
fn has_name(names: &[String], host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    names.iter().any(|name| match name.strip_prefix('*') {
        Some(domain) if domain.starts_with('.') => host.ends_with(domain),
        _ => name == host,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Knows `a.test` at 10.0.0.1, and that 10.0.0.2 has the name `b.pods.test`.
    const RESOLVER: Resolver = Resolver {
        addresses_of: |name| (name == "a.test").then(|| [10, 0, 0, 1].into()).into_iter().collect(),
        name_of: |address| (address == IpAddr::from([10, 0, 0, 2])).then(|| "b.pods.test.".into()),
    };

    #[tokio::test]
    async fn a_certificate_must_fit_the_address_of_its_peer() {
        for (hosts, from, fits) in [
            ("", "10.0.0.9", true),
            ("10.0.0.9", "10.0.0.9", true),
            ("10.0.0.9", "::ffff:10.0.0.9", true),
            ("10.0.0.9", "10.0.0.1", false),
            ("10.0.0.9 other.test a.test", "10.0.0.1", true),
            ("a.test", "10.0.0.2", false),
            ("b.pods.test", "10.0.0.2", true),
            ("*.pods.test", "10.0.0.2", true),
            ("*.test", "10.0.0.2", true),
            ("*.ods.test *ods.test *.b.pods.test", "10.0.0.2", false),
            ("*.test", "10.0.0.1", false),
        ] {
            let names = hosts.split_whitespace().filter(|host| host.ends_with("test"));
            let addresses = hosts.split_whitespace().filter_map(|host| host.parse().ok());
            let own =
                Hosts { addresses: addresses.collect(), names: names.map(String::from).collect() };
            let result = own.check(from.parse().expect("an address"), RESOLVER).await;
            assert_eq!(result.is_ok(), fits, "{hosts} from {from}");
            let flag = "--peer-skip-client-san-verification";
            assert!(result.err().is_none_or(|why| why.to_string().contains(flag)));
        }
    }
}
