//! Tests of the files that people import.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn sample(name: &str, file: impl AsRef<[u8]>) -> String {
    convert(name, file.as_ref(), "").map_or_else(|why| why, |converted| converted.sample)
}

#[test]
fn nested_names_are_joined_and_scalars_stay_as_written() {
    let keys = "a/b = 1.10\na/c/0 = true\na/c/1 = \nd = {}\ne = x\"1 -2\n";
    let json = r#"{"a": {"b": 1.10, "c": [true, null]}, "d": {}, "e": "x\"1 -2"}"#;
    assert_eq!(sample("a.json", json), keys);
    let yaml = "a:\n  b: 1.10\n  c: [true, ~]\n---\nd: {}\ne: x\"1 -2 # comment\n";
    assert_eq!(sample("a.yml", yaml), keys);
    let merged = "a: &a {x: 1, y: {z: 1}}\nb: {y: 2, <<: *a}";
    assert_eq!(sample("a", merged), "a/x = 1\na/y/z = 1\nb/x = 1\nb/y = 2\n");
    assert_eq!(sample("a", r#"[{"key": "/k", "value": 7}]"#), "/k = 7\n");
}

#[test]
fn env_files_have_comments_quotes_and_exports() {
    let env = "# c\n\nexport A=1 # c\nB = 'x # y'\nC=\"l1\nl2\\n\\\"\" # c\nD=\nE=a#b=c";
    assert_eq!(sample(".env.local", env), "A = 1\nB = x # y\nC = l1⏎l2⏎\"\nD = \nE = a#b=c\n");
}

#[test]
fn the_output_of_etcdctl_is_read_however_it_was_saved() {
    let text = "{\"header\":{\"cluster_id\":14841639068965178418,\"revision\":3},\r\n\
                \"kvs\":[{\"key\":\"YQ==\",\"value\":\"w6Q=\"},{\"key\":\"Yg==\"}],\
                \"more\":true}\r\n";
    let marked = format!("\u{feff}{text}");
    let wide = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
    for file in [text.into(), marked.clone().into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)]
    {
        assert_eq!(sample("keys.txt", &file as &Vec<u8>), "a = ä\nb = \n");
    }
    let cut_out = r#"[{"key": "YQ==", "mod_revision": 2}]"#;
    assert_eq!(sample("kvs.json", cut_out), "a = \n");
    let converted = convert("keys.txt", text.as_bytes(), "p/").unwrap();
    assert!(converted.summary.contains("has 2 keys. It was cut off by --limit"));
    assert_eq!(sample("again", converted.lines.replace('\n', "\r\n")), "p/a = ä\np/b = \n");
}

#[test]
fn other_files_are_refused_with_the_cause() {
    let backup = [&[0; 16][..], &0xED0C_DAED_u32.to_le_bytes()].concat();
    for (name, file, cause) in [
        ("a.db", &*backup, "Look inside"),
        ("a.json", b"{\n\"a\": 1,}", "line 2"),
        ("a.json", br#"{"a": 1, "a": 2}"#, "occurs twice"),
        ("a.json", br#"{"a/b": 1, "a": {"b": 2}}"#, "give the key “a/b”"),
        ("a.json", br#"[{"key": "a", "value": {}}]"#, "is not text"),
        ("a.yaml", b"a: !Ref b", "the tag !Ref"),
        (".env", b"A=1\nB=\"x\n", "line 2 has a quote"),
        (".env", b"A=\xe4", "line 1 has a character that is not UTF-8"),
        ("a.properties", b"a\0=\0\xe4\0", "UTF-16 without a byte order mark"),
        ("a.properties", b"\xef\xbb\xbfa=\xe4", "not UTF-8"),
        ("a.gz", b"\x1f\x8b\0", "unpack it first"),
        ("keys.txt", b"key\nvalue\n", "add -w json"),
        ("a.yaml", b"a: 1\nb: 2\na: 3", "line 3 has the name “a” again"),
        ("a.yaml", b"a: &a [*a]", "refers to itself"),
        ("a.json", b"{\n  // why\n  \"a\": 1}", "line 2 has a comment"),
        ("a.ini", b"a=1", "INI and TOML are not read"),
        ("a.conf", b"; why\n[db]\nhost = a", "INI and TOML are not read"),
        ("a.csv", b"key,value\na,1", "CSV is not read"),
        ("a.txt", b"key;value\na;1", "CSV is not read"),
        ("a.json", br#"{"header":{"cluster_id":1,"revision":3}}"#, "no keys"),
    ] {
        assert!(sample(name, file).contains(cause), "{}", sample(name, file));
    }
}

fn summary(name: &str, file: &str) -> String {
    convert(name, file.as_bytes(), "").unwrap().summary
}

#[test]
fn backslashes_in_paths_stay_and_escapes_are_named() {
    for path in [r"C:\data\reports", r"\\server\share", r"C:\new\reports", r"C:\new\", r"^\d+\n"] {
        let file = format!("DIR=\"{path}\"");
        assert_eq!(sample(".env", &file), format!("DIR = {path}\n"));
        assert!(summary(".env", &file).ends_with("kept, as in a path, in “DIR”."));
    }
    let file = "A=\"one\\r\\ntwo \"\nB='\\n'\nC=\"C:\\\\new\"";
    assert_eq!(sample(".env", file), "A = one␍⏎two␣\nB = \\n\nC = C:\\new\n");
    assert!(summary(".env", file).ends_with("single quotes prevent, in “A”, “C”."));
}

#[test]
fn export_assigns_several_variables_as_in_a_shell() {
    assert_eq!(sample("a.env", "export A=1 B='x y' C=3 # D=4"), "A = 1\nB = x y\nC = 3\n");
    assert_eq!(sample("a.env", "DSN=host=a port=1"), "DSN = host=a port=1\n");
    assert!(summary("a.env", "A=1 B=2").contains("a part of the value of “A”"));
}

#[test]
fn properties_have_escapes_and_continued_lines() {
    let file = "! why\na\\:b = gr\\u00fc\\\n   n\\ud83d\\ude00\nc:\\\\\nd e\n";
    assert_eq!(sample("a.properties", file), "a:b = grün😀\nc = \\\nd = e\n");
}

#[test]
fn lists_of_pairs_are_read_in_base64_only_if_their_keys_are() {
    for (name, file, keys, warning) in [
        ("a.json", r#"{"kvs":[{"key":"name","value":"test"}]}"#, "name = test\n", "as they are"),
        ("a.json", r#"[{"key":"L2E=","value":"MQ=="}]"#, "/a = 1\n", "decoded from base64"),
        ("a.json", "{\"key\":\"L2E=\",\"value\":null}\n", "/a = \n", "decoded from base64"),
        ("a.json", r#"[{"key":"a","value":"1","ttl":5}]"#, "a = 1\n", "and not “ttl”"),
        ("a.json", r#"[{"Key":"a","Value":"1"}]"#, "a = 1\n", "has 1 key."),
        ("a.json", r#"[{"key":"a","flags":0,"value":"MQ=="}]"#, "a = 1\n", "Consul"),
        ("a.yaml", "- name: a\n  value: 1", "a = 1\n", "has 1 key."),
        ("a.yaml", "key: a\nvalue: 1", "key = a\nvalue = 1\n", "has 2 keys."),
        (
            "a.yaml",
            "a: 1\n---\na: 18446744073709551616",
            "a = 18446744073709551616\n",
            "again: “a”",
        ),
    ] {
        assert_eq!(sample(name, file), keys, "{file}");
        assert!(summary(name, file).contains(warning), "{}", summary(name, file));
    }
}

#[test]
fn what_other_programs_read_otherwise_is_named() {
    for (name, file, keys, warning) in [
        ("a.properties.example", r"d=C:\data\u00fc #y", "d = C:dataü #y\n", "needs two, in “d”"),
        (".env", "A=$HOME/x\nB='$HOME'", "A = $HOME/x\nB = $HOME\n", "not expanded in “A”."),
        (".env", "B=`a # c`\nC='it'\\''s'", "B = a # c\nC = it's\n", "not expanded in “B”."),
        (".env", "export F=1;", "F = 1;\n", "were kept in “F”"),
        ("a.json", r#"[{"key":"b","value":"true","flags":"x"}]"#, "b = true\n", "and not “flags”"),
        ("a.yaml", "- {name: a, value: 1}\n- {name: b, valueFrom: c}", "a = 1\n", "found for “b”"),
    ] {
        assert_eq!(sample(name, file), keys, "{file}");
        assert!(summary(name, file).contains(warning), "{}", summary(name, file));
    }
    assert_eq!(sample("a.properties", b"a=gr\xfcn"), "a = grün\n");
}

#[test]
fn aliases_cannot_fill_the_memory() {
    let level = |n| format!("a{}: &a{} [{}]\n", n + 1, n + 1, format!("*a{n}, ").repeat(9));
    let file = "a0: &a0 x\n".to_owned() + &(0..12).map(level).collect::<String>();
    assert!(sample("a.yaml", file).contains("makes the file too large"));
}

/// Bytes that are likely to trouble a format.
fn troublesome() -> impl Strategy<Value = Vec<u8>> {
    let words = [
        "<<", "!!binary", "null", "~", "key", "value", "kvs", "---", "...", "# ", ": ", "- ", "? ",
        "\n", "\n\n", "\r", "\t", " ", "\\", "\"", "'", "/", "a", "1.10", "\0", "\u{7f}", "\u{85}",
        "\u{a0}", "\u{2028}", "\u{feff}", "\u{ffff}", "😀",
    ];
    prop_oneof![
        8 => prop::collection::vec(prop::sample::select(words.to_vec()), 0..6)
            .prop_map(|words| words.concat().into()),
        2 => prop::collection::vec(any::<u8>(), 0..8),
        1 => (900..1100_usize).prop_map(|length| vec![b'k'; length]),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(1500)
    })]

    #[test]
    fn every_export_imports_again(
        keys in prop::collection::btree_map(
            troublesome().prop_filter("a key is not empty", |key| !key.is_empty()),
            troublesome(),
            1..4,
        ),
        expiring in 0..4_usize,
    ) {
        let pairs: Pairs = keys.into_iter().collect();
        let mut writer = Writer::default();
        let (mut lines, mut yaml) = (writer.head("c", "1", 2), "# Cluster c (1)\n".to_owned());
        let mut lives = BTreeMap::new();
        for (index, (key, value)) in pairs.clone().into_iter().enumerate() {
            let life = Life::new(if index == expiring { 7 } else { 0 }, Some(57));
            lives.extend((index == expiring).then(|| (key.clone(), life)));
            let kv = KeyValue { key: key.into(), value: value.into(), ..<_>::default() };
            lines += &writer.pair(&kv, life);
            yaml += &readable::entry(&kv, life);
        }
        for (name, file) in [("a.jsonl", lines + &writer.end()), ("a.yaml", yaml)] {
            let found = read(name, file.as_bytes()).map(|it| (it.pairs, it.lives, it.warnings));
            prop_assert_eq!(found, Ok((pairs.clone(), lives.clone(), Vec::new())), "{}", file);
        }
    }
}
