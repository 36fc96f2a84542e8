//! Reads JSON: the output of `etcdctl get -w json`, a list of keys and values, or any object.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::{Found, Pairs, join};

pub(super) fn read(text: &str) -> Result<Found, String> {
    let documents = |text: &str| {
        let all = serde_json::Deserializer::from_str(text).into_iter::<Value>();
        all.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())
    };
    // The text is parsed as it is first, so that an error has the right position.
    let fields: usize = documents(text)?.iter().map(count_fields).sum();
    let (text, colons) = quote_numbers(text);
    if colons > fields {
        return Err("a name occurs twice in one object".into());
    }
    let mut found = Found::new("JSON", Pairs::new());
    for document in documents(&text)? {
        let list = document.as_array().map_or(std::slice::from_ref(&document), |list| list);
        let is_of_etcd = |pair: &Value| pair["key"].is_string() && pair["mod_revision"].is_string();
        let is_answer = document["header"]["revision"].is_string()
            && document["header"]["cluster_id"].is_string()
            || document["kvs"][0]["key"].is_string();
        if is_answer || list.iter().all(is_of_etcd) {
            found.format = "the output of etcdctl";
            if document["more"] == true {
                found.warnings.push("It was cut off by --limit: the cluster had more keys.".into());
            }
            let kvs = document["kvs"].as_array().map_or(&[][..], |kvs| kvs);
            for pair in if is_answer { kvs } else { list } {
                found.pairs.push((decode(&pair["key"])?, decode(&pair["value"])?));
            }
        } else if list.iter().all(is_pair) {
            let is_nested = |pair: &&Value| pair["value"].is_object() || pair["value"].is_array();
            if let Some(pair) = list.iter().find(is_nested) {
                return Err(format!("the value of {} is not text: put it in quotes", pair["key"]));
            }
            for pair in list {
                // Consul's export has flags, and its values are in base64.
                let has_flags = pair.get("flags").is_some();
                let value =
                    if has_flags { decode(&pair["value"])? } else { scalar(&pair["value"]) };
                found.pairs.push((scalar(&pair["key"]), value));
            }
        } else {
            let mut pairs = Pairs::new();
            flatten("", &document, &mut pairs);
            pairs.sort();
            if let Some(twice) = pairs.windows(2).find(|pair| pair[0].0 == pair[1].0) {
                return Err(format!(
                    "two names give the key {}",
                    String::from_utf8_lossy(&twice[0].0)
                ));
            }
            found.pairs.extend(pairs);
        }
    }
    Ok(found)
}

fn count_fields(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.len() + fields.values().map(count_fields).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_fields).sum(),
        _ => 0,
    }
}

fn is_pair(value: &Value) -> bool {
    let has_only_pair = |fields: &serde_json::Map<_, _>| {
        fields.keys().all(|name| matches!(&**name, "key" | "value" | "flags"))
    };
    value["key"].is_string()
        && value.get("value").is_some()
        && value.as_object().is_some_and(has_only_pair)
}

fn decode(value: &Value) -> Result<Vec<u8>, String> {
    let text = value.as_str().unwrap_or_default();
    STANDARD
        .decode(text)
        .map_err(|_| format!("“{text:.40}” is not in base64, as etcdctl writes it"))
}

fn scalar(value: &Value) -> Vec<u8> {
    match value {
        Value::String(text) => text.clone().into(),
        Value::Null => Vec::new(),
        other => other.to_string().into(),
    }
}

fn flatten(path: &str, value: &Value, pairs: &mut Pairs) {
    match value {
        Value::Object(fields) if !fields.is_empty() || path.is_empty() => {
            fields.iter().for_each(|(name, value)| flatten(&join(path, name), value, pairs));
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                flatten(&join(path, &index.to_string()), item, pairs);
            }
        }
        value => pairs.push((path.into(), scalar(value))),
    }
}

/// Turns the numbers of valid JSON into strings, so that `1.10` and long ids stay as they are. Also
/// counts the fields, by their colons.
fn quote_numbers(text: &str) -> (String, usize) {
    let (mut quoted, mut colons) = (String::with_capacity(text.len()), 0);
    let (mut in_string, mut is_escaped, mut in_number) = (false, false, false);
    for letter in text.chars().chain([' ']) {
        let begins_number = !in_string && (letter.is_ascii_digit() || letter == '-');
        let is_number = begins_number || in_number && "+.eE".contains(letter);
        if is_number != in_number {
            quoted.push('"');
        }
        in_number = is_number;
        colons += usize::from(letter == ':' && !in_string);
        in_string ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        quoted.push(letter);
    }
    (quoted, colons)
}
