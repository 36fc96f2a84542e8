//! The table of chains of certificates.

use rcgen::KeyPair;

use super::Verdict::{self, Accepted, OnlyEtcd, Refused};
use super::certificates::{CLIENT, DNS, Draft, EMAIL, IP, SERVER, Signed, URI, UTF8, ca, leaf};

/// The tag and the bytes of an alternative name.
type Host = (u8, &'static [u8]);

pub(super) const HERE: Host = (IP, &[127, 0, 0, 1]);
const ELSEWHERE: Host = (IP, &[127, 0, 0, 9]);

/// The certificates that one end of a connection presents, and those that the other end trusts.
pub(super) struct Chain {
    pub(super) name: String,
    pub(super) presented: Vec<Vec<u8>>,
    pub(super) key: KeyPair,
    pub(super) trusted: Vec<Vec<u8>>,
    pub(super) verdict: Verdict,
}

impl Chain {
    /// Signs a trusted CA, intermediate CAs and a leaf, each by the one before it. The CAs are
    /// named after the chain, so that one server can trust the CAs of all chains.
    pub(super) fn new(name: &str, drafts: &[Draft], verdict: Verdict) -> Self {
        let mut signed: Vec<Signed> = Vec::new();
        for (index, draft) in drafts.iter().enumerate() {
            let draft = match index + 1 < drafts.len() {
                true => draft.clone().named(&[(UTF8, format!("{name} {index}").as_bytes())]),
                false => draft.clone(),
            };
            signed.push(draft.sign(signed.last()));
        }
        let presented = signed.iter().rev().take(1.max(drafts.len() - 1));
        Self::of(name, &presented.collect::<Vec<_>>(), &[&signed[0]], verdict)
    }

    fn of(name: &str, presented: &[&Signed], trusted: &[&Signed], verdict: Verdict) -> Self {
        let ders = |all: &[&Signed]| all.iter().map(|signed| signed.der.clone()).collect();
        let key = presented[0].copy_of_key();
        Self { name: name.into(), presented: ders(presented), key, trusted: ders(trusted), verdict }
    }
}

/// The chains of clients. A client is accepted if it may act as the user `root`.
pub(super) fn of_clients() -> Vec<Chain> {
    let mut chains = Vec::new();
    let path_length = |max| leaf().constraints(&[1, 1, 0xff, 2, 1, max]);
    let authorities = [
        ("usual", ca().key_usage(true), Accepted),
        ("expired", ca().expired(), Refused),
        ("not yet valid", ca().not_yet_valid(), Refused),
        ("CA:FALSE", leaf().constraints(&[]), Refused),
        ("no basic constraints", leaf().key_usage(true), Refused),
        ("no keyCertSign", ca().key_usage(false), Refused),
        ("for servers", ca().only_for(SERVER), Refused),
        ("for clients", ca().only_for(CLIENT), Accepted),
        ("for any usage", ca().for_any_usage(), Accepted),
        ("unknown extension", ca().unknown_extension(false), Accepted),
        ("unknown critical extension", ca().unknown_extension(true), Refused),
        ("path length 0", path_length(0), Accepted),
        ("name constraints", ca().subtree(true, DNS, b"a.test"), Accepted),
        ("constraints on registered ids", ca().subtree(true, 0x88, &[0x2a, 3]), Refused),
    ];
    for (form, leaf) in [("version 3", leaf()), ("version 1", leaf().version(1)), ("CA", ca())] {
        let mut add = |name: &str, above: &[Draft], verdict| {
            let drafts = [above, std::slice::from_ref(&leaf)].concat();
            chains.push(Chain::new(&format!("{name}, leaf {form}"), &drafts, verdict));
        };
        for (name, authority, verdict) in authorities.clone() {
            add(&format!("root {name}"), std::slice::from_ref(&authority), verdict);
            add(&format!("intermediate {name}"), &[ca(), authority], verdict);
        }
        let old = super::certificates::leaf().version(1);
        add("root of version 1", std::slice::from_ref(&old), Accepted);
        add("intermediate of version 1", &[ca(), old], Refused);
        add("root past its path length", &[path_length(0), ca()], Refused);
        add("root at its path length", &[path_length(1), ca()], Accepted);
        add("intermediate past its path length", &[ca(), path_length(0), ca()], Refused);
        add("negative serial of an intermediate", &[ca(), ca().serial(0x80)], Refused);
    }
    for (name, leaf, verdict) in leaves() {
        chains.push(Chain::new(name, &[ca(), leaf], verdict));
    }
    for (name, authority, leaf, verdict) in pairs() {
        chains.push(Chain::new(name, &[ca(), authority, leaf], verdict));
    }
    let mut long = vec![ca(); 8];
    long.push(leaf());
    chains.push(Chain::new("seven intermediates", &long, OnlyEtcd));
    chains.extend(irregular());
    chains
}

/// Leaves that a usual CA has signed.
fn leaves() -> Vec<(&'static str, Draft, Verdict)> {
    let named = |names: &[(u8, &[u8])]| leaf().named(names);
    vec![
        ("expired", leaf().expired(), Refused),
        ("expired, version 1", leaf().version(1).expired(), Refused),
        ("not yet valid", leaf().not_yet_valid(), Refused),
        ("version 2", leaf().version(2), Accepted),
        ("version 4", leaf().version(4), Refused),
        ("version 1 with extensions", leaf().version(1).only_for(SERVER), OnlyEtcd),
        ("for servers", leaf().only_for(SERVER), Refused),
        ("a CA for servers", ca().only_for(SERVER), Refused),
        ("for clients", leaf().only_for(CLIENT), Accepted),
        ("for any usage", leaf().for_any_usage(), Accepted),
        ("a CA without keyCertSign", ca().key_usage(false), Accepted),
        ("unknown critical extension", leaf().unknown_extension(true), Refused),
        ("critical policies", leaf().policy(1, true), Accepted),
        ("critical key identifier", leaf().with(14, true, &[4, 1, 7]), Refused),
        ("an extension twice", leaf().unknown_extension(false).unknown_extension(false), Refused),
        ("malformed key usage", leaf().with(15, false, &[5, 0]), Refused),
        ("malformed extended usage", leaf().with(37, false, &[5, 0]), Refused),
        ("an address of five bytes", leaf().hosts(&[(IP, &[1; 5])]), Refused),
        ("a host that is not ASCII", leaf().hosts(&[(DNS, "é".as_bytes())]), Refused),
        ("for another address", leaf().hosts(&[ELSEWHERE]), Accepted),
        ("negative serial", leaf().serial(0x80), Refused),
        ("CN=root, CN=ann", named(&[(UTF8, b"root"), (UTF8, b"ann")]), Refused),
        ("CN=ann, CN=root", named(&[(UTF8, b"ann"), (UTF8, b"root")]), Accepted),
        ("CN=root, an empty CN", named(&[(UTF8, b"root"), (UTF8, b"")]), Refused),
        ("no CN", named(&[]), Refused),
        ("CN with a zero", named(&[(UTF8, b"root\0ann")]), Refused),
        ("CN as PrintableString", named(&[(0x13, b"root")]), Accepted),
        ("CN as T61String", named(&[(0x14, b"root")]), Accepted),
        ("CN as BMPString", named(&[(0x1e, b"\0r\0o\0o\0t")]), Accepted),
        ("an invalid PrintableString", named(&[(0x13, b"a@b"), (UTF8, b"root")]), Refused),
        ("invalid UTF-8", named(&[(UTF8, b"\xff"), (UTF8, b"root")]), Refused),
    ]
}

/// Intermediate CAs with constraints, and their leaves.
fn pairs() -> Vec<(&'static str, Draft, Draft, Verdict)> {
    let host = |tag, name: &[u8]| leaf().hosts(&[(tag, name)]);
    let (only, except) =
        (ca().subtree(true, DNS, b"a.test"), ca().subtree(false, DNS, b"x.a.test"));
    let network = ca().subtree(true, IP, &[127, 0, 0, 0, 255, 255, 255, 254]);
    let (mail, strict) =
        (ca().subtree(true, EMAIL, b"a.test"), ca().policy(1, false).requires_policy());
    vec![
        ("a permitted name", only.clone(), host(DNS, b"x.a.test"), Accepted),
        ("a name that is not permitted", only.clone(), host(DNS, b"xa.test"), Refused),
        ("a CA with such a name", only.clone(), ca().hosts(&[(DNS, b"xa.test")]), Refused),
        ("a URI under constraints", only.clone(), host(URI, b"spiffe://b.test/c"), Accepted),
        ("a URI without a host", only.clone(), host(URI, b"urn:a"), Refused),
        ("an email without a domain", only, host(EMAIL, b"ann"), Refused),
        ("an excluded name", except.clone(), host(DNS, b"x.a.test"), Refused),
        ("a wildcard over an excluded name", except.clone(), host(DNS, b"*.a.test"), Refused),
        ("a name that is not excluded", except, host(DNS, b"y.a.test"), Accepted),
        ("a permitted address", network.clone(), leaf().hosts(&[HERE]), Accepted),
        ("an address that is not permitted", network, leaf().hosts(&[ELSEWHERE]), Refused),
        ("a permitted email", mail.clone(), host(EMAIL, b"ann@a.test"), OnlyEtcd),
        ("an email that is not permitted", mail, host(EMAIL, b"ann@b.test"), Refused),
        ("the required policy", strict.clone(), leaf().policy(1, false), Accepted),
        ("another policy", strict.clone(), leaf().policy(2, false), Refused),
        ("no policy", strict, leaf(), Refused),
        ("an intermediate with critical policies", ca().policy(1, true), leaf(), OnlyEtcd),
    ]
}

/// Chains that are not one line from a trusted CA to a leaf.
fn irregular() -> Vec<Chain> {
    let named = |name: &str| ca().named(&[(UTF8, name.as_bytes())]);
    let root = named("shared").sign(None);
    let middle = named("middle").sign(Some(&root));
    let (direct, below) = (leaf().sign(Some(&root)), leaf().sign(Some(&middle)));
    let impostor = named("shared").sign(None);
    let old = named("renewed").expired().sign(None);
    let new = named("renewed").sign_key(old.copy_of_key(), None);
    let old_middle = named("middle").expired().sign_key(middle.copy_of_key(), Some(&root));
    let own = ca().sign(None);
    let reissued = ca().serial(2).sign_key(own.copy_of_key(), None);
    let malformed = named("unused").serial(0x80).sign(None);
    let mut chains = vec![
        Chain::of("the root is sent, too", &[&below, &root, &middle], &[&root], Accepted),
        Chain::of("the intermediate is missing", &[&below], &[], Refused),
        Chain::of("an unused malformed certificate", &[&direct, &malformed], &[], Refused),
        Chain::of("a root and its renewal", &[&leaf().sign(Some(&old))], &[&old, &new], Accepted),
        Chain::of("a renewed intermediate", &[&below, &old_middle, &middle], &[], Accepted),
        Chain::of("a reissued self-signed certificate", &[&reissued], &[&own], Refused),
        Chain::new("trusted itself", &[leaf()], Accepted),
        Chain::new("trusted itself, expired", &[leaf().expired()], Refused),
        Chain::new("trusted itself, for servers", &[leaf().only_for(SERVER)], Refused),
        Chain::new("trusted itself, critical", &[leaf().unknown_extension(true)], Refused),
    ];
    for (form, leaf) in [("version 3", leaf()), ("version 1", leaf().version(1)), ("CA", ca())] {
        let presented = [&leaf.sign(Some(&impostor)), &impostor];
        chains.push(Chain::of(&format!("another key, leaf {form}"), &presented, &[], Refused));
    }
    chains
}

/// The chains of peers that connect from 127.0.0.1. Their names need no name server.
pub(super) fn of_peers() -> Vec<Chain> {
    let hosts: [(&str, &[Host], Verdict); 6] = [
        ("its address", &[ELSEWHERE, HERE], Accepted),
        ("another address", &[ELSEWHERE], Refused),
        ("its name", &[ELSEWHERE, (DNS, b"localhost")], Accepted),
        ("another wildcard", &[(DNS, b"*.invalid")], Refused),
        ("its address and another wildcard", &[(DNS, b"*.invalid"), HERE], Accepted),
        ("only a URI", &[(URI, b"spiffe://a.test/b")], Accepted),
    ];
    let chains = hosts.map(|(name, hosts, verdict)| {
        Chain::new(&format!("a peer with {name}"), &[ca(), leaf().hosts(hosts)], verdict)
    });
    let without = Chain::new("a peer without names", &[ca(), leaf().version(1)], Accepted);
    chains.into_iter().chain([without]).collect()
}

/// The chains of servers at 127.0.0.1.
pub(super) fn of_servers() -> Vec<Chain> {
    let server = leaf().hosts(&[HERE]);
    let chains = [
        ("usual", ca().only_for(SERVER), server.clone(), Accepted),
        ("with CA:TRUE", ca(), ca().hosts(&[HERE]), Accepted),
        ("for another address", ca(), leaf().hosts(&[ELSEWHERE]), Refused),
        ("for clients", ca(), server.clone().only_for(CLIENT), Refused),
        ("of an expired CA", ca().expired(), server.clone(), Refused),
        ("of a CA for clients", ca().only_for(CLIENT), server.clone(), Refused),
        ("of a CA without keyCertSign", ca().key_usage(false), server, Refused),
    ];
    let chain = |(name, authority, leaf, verdict)| {
        Chain::new(&format!("a server {name}"), &[authority, leaf], verdict)
    };
    chains.map(chain).into()
}
