//! Fuzzing of the code that reads certificates. An input has the unsigned parts of a leaf, an
//! intermediate CA and a trusted CA. The target signs them, so that changed contents get past the
//! checks of the signatures.

use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType, SigningKey,
};
use rustls::pki_types::alg_id;

use super::*;
use crate::fuzz_harness::{Reader, fuzz, with_length};

const NOW: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000));

/// A fixed key on Ed25519, whose signatures need no randomness, so that runs can be repeated.
fn key(seed: u8) -> KeyPair {
    let secret = der_value(0x04, &[&der_value(0x04, &[&[seed; 32]])]);
    let pkcs8 = der_value(0x30, &[&[2, 1, 0], &algorithm(), &secret]);
    KeyPair::try_from(pkcs8).expect("a valid key")
}

fn algorithm() -> Vec<u8> {
    der_value(0x30, &[&alg_id::ED25519])
}

fn sign(unsigned: &[u8], key: &KeyPair) -> CertificateDer<'static> {
    let signature = der_value(0x03, &[&[0], &key.sign(unsigned).expect("sign")]);
    der_value(0x30, &[unsigned, &algorithm(), &signature]).into()
}

/// Valid chains: with many extensions, with a leaf that is a CA, and with a leaf of version 1.
fn seeds([leaf_key, middle_key, root_key]: &[KeyPair; 3]) -> Vec<Vec<u8>> {
    let named = |name: &str| {
        let mut params = CertificateParams::new([format!("{name}.test")]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        // A list with the policy 1.2.3.
        let policies = vec![0x30, 6, 0x30, 4, 6, 2, 0x2a, 3];
        params.custom_extensions =
            vec![CustomExtension::from_oid_content(&[2, 5, 29, 32], policies)];
        params
    };
    let authority = |name: &str| {
        let mut params = named(name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName("test".into())],
            excluded_subtrees: vec![GeneralSubtree::DnsName("other.test".into())],
        });
        // An explicit policy is required at once.
        let required =
            CustomExtension::from_oid_content(&[2, 5, 29, 36], vec![0x30, 3, 0x80, 1, 0]);
        params.custom_extensions.extend((name == "ann").then_some(required));
        params
    };
    let (root, middle, mut leaf) = (authority("root"), authority("middle"), named("ann"));
    leaf.subject_alt_names.extend([
        SanType::IpAddress([127, 0, 0, 1].into()),
        SanType::URI("spiffe://a.test/ann".try_into().expect("a URI")),
        SanType::Rfc822Name("ann@a.test".try_into().expect("an address")),
    ]);
    let unsigned = |params: &CertificateParams, key, (by, by_key)| {
        let certificate = params.signed_by(key, &Issuer::from_params(by, by_key)).expect("sign");
        stand_in::values(certificate.der()).expect("DER")[0].to_vec()
    };
    let above = [(&middle, middle_key), (&root, root_key)]
        .map(|(params, key)| with_length(&unsigned(params, key, (&root, root_key))));
    let [usual, with_flag] =
        [leaf, authority("ann")].map(|leaf| unsigned(&leaf, leaf_key, (&middle, middle_key)));
    let version1 = der_value(0x30, &stand_in::values(&usual).expect("DER")[1..7]);
    [usual, with_flag, version1].map(|leaf| [with_length(&leaf), above.concat()].concat()).into()
}

#[test]
fn certificate() {
    let (keys, stranger) = ([1, 2, 3].map(key), key(4));
    let [_, middle_key, root_key] = &keys;
    let algorithms = TlsPolicy::default().provider.signature_verification_algorithms.all;
    let host = ServerName::try_from("ann.test").expect("a name");
    let run = |input: &[u8]| {
        let (mut reader, mut parts) = (Reader(input), Vec::new());
        while !reader.is_empty() {
            parts.push(reader.bytes());
        }
        let [leaf, middle, root, ..] = parts[..] else { return "too short".into() };
        let (middle, root) = ([sign(middle, root_key)], sign(root, root_key));
        let file = tests::chain(&[&root]);
        let file = File { path: Path::new("ca.pem"), bytes: file.as_bytes() };
        let Ok(authorities) = Authorities::new(Some(file)) else { return "no CA".into() };
        let verify = |leaf: &CertificateDer<'_>| {
            authorities.verify((leaf, &middle), Purpose::Client, NOW, algorithms)
        };
        let (forged, leaf) = (sign(leaf, &stranger), sign(leaf, middle_key));
        assert!(verify(&forged).is_err(), "no CA has signed the certificate");
        assert!(verify(&input.into()).is_err(), "the input itself has no signature");
        // The functions that read files and names must not panic either.
        drop(pem::certificates(File { bytes: input, ..file }));
        drop(authorities.problems(Purpose::Client, NOW));
        drop(parse(&leaf).map(|leaf| (leaf.to_string(), Hosts::new(leaf.alternative_names()))));
        let outcome = format!("{:?} {}", verify(&leaf), verify_host(&leaf, &host).is_ok());
        // Leave out the names, which are quoted, so that a changed name is no new outcome.
        outcome.split('"').step_by(2).collect::<String>()
    };
    let seeds = seeds(&keys);
    seeds.iter().for_each(|seed| assert!(run(seed).starts_with("Ok"), "{}", run(seed)));
    fuzz("certificate", 200, seeds, run);
}
