//! Encrypted values, and the other formats of storage. The long test `kubectl` reads what a real
//! API server has encrypted.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s::{KeyProblem, Reader, Unreadable};
use serde_json::json;

const ETCD_KEY: &[u8] = b"/registry/secrets/a/b";
/// An object of the kind `S`, as OpenSSL and libsodium encrypt it with 32 times `k`.
const ENCRYPTED: [(&str, &str); 3] = [
    (
        "aescbc",
        "aWlpaWlpaWlpaWlpaWlpaS1OTt0V20IGMeItPCK+e22KP7DlRY/wXWl6rwMY\
         Rbhvi/51MNS2RJyuAN2Q31uIEQ==",
    ),
    (
        "aesgcm",
        "bm5ubm5ubm5ubm5u4xmGwHji4Ks/TWQqoZOOorLJ85572ECAH0BBHZDjO07K\
         2irubilSV+6jyMutCGF7obTt3ndG3FmybRCu",
    ),
    (
        "secretbox",
        "bm5ubm5ubm5ubm5ubm5ubm5ubm5ubm5uFzW59KVpgDt2sH5z8PlU+LPqMaX7\
         f7fTLT2UBDMjnBR/Oqzi+gfYhKkfdbLyEZu3VckZ4sKbKORMBRgB",
    ),
];

fn stored(provider: &str, name: &str, base64: &str) -> Vec<u8> {
    [format!("k8s:enc:{provider}:v1:{name}:").into(), STANDARD.decode(base64).unwrap()].concat()
}

/// A configuration in YAML. Each key has a name, and a byte that its secret repeats.
fn config(provider: &str, keys: &[(&str, u8)]) -> String {
    let key = |&(name, byte): &(&str, u8)| {
        format!("      - name: {name}\n        secret: {}\n", STANDARD.encode([byte; 32]))
    };
    let keys: String = keys.iter().map(key).collect();
    format!("resources:\n- providers:\n  - identity: {{}}\n  - {provider}:\n      keys:\n{keys}")
}

fn kind(config: &[u8], etcd_key: &[u8], value: &[u8]) -> Result<String, KeyProblem> {
    match Reader::with_keys(config).unwrap().read(etcd_key, value, 0) {
        Ok(object) => Ok(object.text("/kind").into()),
        Err(Unreadable::Encrypted { problem, .. }) => Err(problem),
        Err(why) => panic!("{why}"),
    }
}

#[test]
fn each_provider_is_read_with_its_key_and_no_other() {
    for (provider, base64) in ENCRYPTED {
        let value = stored(provider, "b", base64);
        let read = |keys| kind(config(provider, keys).as_bytes(), ETCD_KEY, &value);
        assert_eq!(read(&[("a", b'x'), ("b", b'k')]), Ok("S".into()), "{provider}");
        assert_eq!(read(&[("b", b'x'), ("renamed", b'k')]), Ok("S".into()), "{provider}");
        assert_eq!(read(&[("a", b'x')]), Err(KeyProblem::NotListed), "{provider}");
        // One wrong key in 256 gives a padding that is valid.
        for byte in (0..=u8::MAX).filter(|byte| *byte != b'k') {
            let config = config(provider, &[("b", byte)]);
            assert_eq!(kind(config.as_bytes(), ETCD_KEY, &value), Err(KeyProblem::Wrong));
        }
        let config = config(provider, &[("b", b'k')]);
        for length in value.len() - STANDARD.decode(base64).unwrap().len()..value.len() {
            assert!(kind(config.as_bytes(), ETCD_KEY, &value[..length]).is_err());
        }
    }
}

#[test]
fn a_value_of_aesgcm_is_bound_to_its_key_in_etcd() {
    let (config, value) = (config("aesgcm", &[("b", b'k')]), stored("aesgcm", "b", ENCRYPTED[1].1));
    assert_eq!(kind(config.as_bytes(), b"/registry/secrets/a/c", &value), Err(KeyProblem::Wrong));
}

#[test]
fn a_configuration_is_read_as_people_save_it() {
    let (yaml, value) = (config("aescbc", &[("b", b'k')]), stored("aescbc", "b", ENCRYPTED[0].1));
    let keys = json!({ "keys": [{ "name": "b", "secret": STANDARD.encode([b'k'; 32]) }] });
    let json = json!({ "resources": [{ "providers": [{ "aescbc": keys }] }] }).to_string();
    let windows = format!("\u{feff}{}", yaml.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let loose = yaml.replace("s=", "t=") + "---\n";
    for config in [json.as_bytes(), windows.as_bytes(), &utf16, loose.as_bytes()] {
        assert_eq!(kind(config, ETCD_KEY, &value), Ok("S".into()));
    }
}

#[test]
fn an_unusable_configuration_is_explained_without_its_secret() {
    let yaml = config("secretbox", &[("b", b'k')]);
    for (config, part) in [
        (yaml.replace("secret: ", "secret: [ "), "line"),
        (yaml.replace("secret: a2tr", "secret: "), "has 29 bytes"),
        (yaml.replace("secret: ", "secret: _"), "not in base64"),
        (yaml.replace("  secret: ", "    secret:"), "key number 1 of secretbox is missing"),
        (yaml.replace("secretbox", "kms"), "KMS"),
        (yaml.replace("secret: ", "secret: \0"), "NUL character"),
        ("kind: Pod".into(), "no EncryptionConfiguration"),
    ] {
        let why = Reader::with_keys(config.as_bytes()).err().unwrap();
        assert!(why.contains(part) && !why.contains("a2tr"), "{why}");
    }
}

#[test]
fn yaml_and_cbor_are_read_as_json() {
    let cbor = b"\xd9\xd9\xf7\xa4\x4aapiVersion\x42v1\x44kind\x41S\x48metadata\xa0\
                 \x44data\x84\xd6\x42hi\x20\xf9\x3e\x00\xf5";
    let yaml = b"apiVersion: v1\ndata:\n- aGk=\n- -1\n- 1.5\n- true\nkind: S\nmetadata: {}\n";
    let data = json!(["aGk=", -1, 1.5, true]);
    let json = json!({ "apiVersion": "v1", "kind": "S", "metadata": {}, "data": data });
    let read = |value| Reader::default().read(ETCD_KEY, value, 0).map(|object| object.json);
    assert_eq!([read(cbor), read(yaml)], [Ok(json.clone()), Ok(json)]);
    assert_eq!(read(&cbor[..cbor.len() - 1]), Err(Unreadable::Damaged));
}

#[test]
fn fractions_keep_their_last_digit() {
    let data = "[0.9154780303837551,-123456789.12345679,1]";
    let json = format!(r#"{{"apiVersion":"v1","kind":"S","metadata":{{}},"data":{data}}}"#);
    let object = Reader::default().read(ETCD_KEY, json.as_bytes(), 0).unwrap();
    assert_eq!(object.json["data"].to_string(), data);
}

#[test]
fn the_name_of_a_key_may_end_with_a_time() {
    for name in ["aescbckey-2026-03-01T10:11:12Z", "aescbckey-2026-03-01T10:11:12+02:00"] {
        for (provider, base64) in ENCRYPTED {
            let value = stored(provider, name, base64);
            let read = |key| kind(config(provider, &[key]).as_bytes(), ETCD_KEY, &value);
            assert_eq!(read(("renamed", b'k')), Ok("S".into()));
            assert_eq!(read((name, b'x')), Err(KeyProblem::Wrong));
            let unread = Reader::default().read(ETCD_KEY, &value, 0).err();
            assert!(unread.unwrap().to_string().contains(&format!("{name:?}")));
        }
    }
}
