//! Finds the keys in a document of JSON or YAML: in the output of etcdctl, in a list of keys and
//! values, or else in its nested names.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvorum_web::data::rules::export::Life;
use kvorum_web::shared::rules::bytes;

use super::{Found, Pairs, quoted};

/// The names of a pair's key, the better one first.
const KEY_NAMES: [&str; 2] = ["key", "name"];

/// The fields that only etcd gives a pair, and all that it or an export does.
const REVISIONS: [&str; 2] = ["mod_revision", "create_revision"];
const OF_ETCD: [&str; 5] = ["mod_revision", "create_revision", "version", "lease", "ttl"];

/// The fields of what `etcdctl get -w json` prints.
const ANSWER_FIELDS: [&str; 4] = ["header", "kvs", "more", "count"];

/// A value in a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Node {
    Null,
    /// A text or a number, as it is written.
    Scalar(Vec<u8>),
    List(Vec<Self>),
    Map(Vec<(Vec<u8>, Self)>),
}

impl Node {
    /// The field with this name, in any case.
    fn field(&self, name: &str) -> Option<&Self> {
        let Self::Map(fields) = self else { return None };
        let found = fields.iter().find(|(other, _)| other.eq_ignore_ascii_case(name.as_bytes()));
        found.map(|(_, node)| node)
    }

    fn text(&self) -> Option<&[u8]> {
        match self {
            Self::Null => Some(&[]),
            Self::Scalar(text) => Some(text),
            Self::List(_) | Self::Map(_) => None,
        }
    }

    /// The name and the text of the field that is the key, if this is a pair.
    pub(super) fn key(&self) -> Option<(&'static str, &[u8])> {
        KEY_NAMES.into_iter().find_map(|name| Some((name, self.field(name)?.text()?)))
    }

    /// How long the key of this pair lasts.
    pub(super) fn life(&self) -> Life {
        let text = |name| std::str::from_utf8(self.field(name)?.text()?).ok();
        let ttl = text("ttl").and_then(|ttl| ttl.parse().ok());
        // With --hex, or after a program that rounds large numbers, the id is not an integer.
        text("lease").map_or(Life::Permanent, |id| Life::new(id.parse().unwrap_or(-1), ttl))
    }

    fn has_revision(&self) -> bool {
        REVISIONS.iter().any(|name| self.field(name).is_some())
    }

    /// Whether this has only a key and a value, and what Consul or etcd add to them.
    fn is_bare_pair(&self) -> bool {
        let is_known =
            |(name, _): &(Vec<u8>, Self)| matches!(&**name, b"key" | b"value" | b"flags");
        let is_bare = matches!(self, Self::Map(fields) if fields.iter().all(is_known));
        self.field("key").is_some()
            && (self.has_revision() || is_bare && self.field("value").is_some())
    }
}

/// Reads the documents of a file. With `has_lines`, each of them may be one pair, as `jq` prints
/// them.
pub(super) fn read(
    format: &'static str,
    documents: Vec<Node>,
    has_lines: bool,
) -> Result<Found, String> {
    let is_lines = has_lines && documents.iter().all(Node::is_bare_pair)
        || has_lines && documents.len() > 1 && is_list_of_pairs(&documents);
    let documents = if is_lines { vec![Node::List(documents)] } else { documents };
    let mut found = Found::new(format, Pairs::new());
    for document in &documents {
        let header = |name| document.field("header").and_then(|header| header.field(name));
        let is_answer = header("cluster_id").is_some() && header("revision").is_some();
        match (document, document.field("kvs")) {
            (_, Some(Node::List(list))) if is_answer || is_list_of_pairs(list) => {
                if document.field("more").and_then(Node::text) == Some(b"true") {
                    found.warn("It was cut off by --limit: the cluster had more keys.".into());
                }
                let known = if is_answer { &ANSWER_FIELDS[..] } else { &["kvs"] };
                warn_of_fields(&mut found, &other_fields([document], known));
                read_pairs(list, is_answer, &mut found)?;
            }
            _ if is_answer => warn_of_fields(&mut found, &other_fields([document], &ANSWER_FIELDS)),
            (Node::List(list), _) if is_list_of_pairs(list) => read_pairs(list, false, &mut found)?,
            _ => found.pairs.extend(nested_names(document)?),
        }
    }
    Ok(found)
}

fn is_list_of_pairs(list: &[Node]) -> bool {
    let is_pair = |item: &Node| item.key().is_some();
    let has_value = |item: &Node| item.field("value").is_some() || item.has_revision();
    list.iter().all(is_pair) && list.iter().any(has_value)
}

/// Reads a list of pairs. Those of etcd are in base64, and so are the values of Consul.
fn read_pairs(list: &[Node], is_answer: bool, found: &mut Found) -> Result<(), String> {
    let (mut pairs, mut valueless) = (Pairs::new(), Vec::new());
    for item in list {
        let (_, key) = item.key().ok_or("one of its kvs has no key")?;
        // etcd leaves an empty value out. Others have another field in its place.
        let is_of_etcd = is_answer || item.has_revision();
        if item.field("value").is_none()
            && !is_of_etcd
            && !other_fields([item], &["key"]).is_empty()
        {
            valueless.push(key);
            continue;
        }
        let value = item.field("value").unwrap_or(&Node::Null).text();
        let nested = || format!("the value of {} is not text: put it in quotes", quoted(key));
        pairs.push((key.into(), value.ok_or_else(nested)?.into()));
    }
    let decode = |text: &[u8]| {
        STANDARD
            .decode(text)
            .map_err(|_| format!("{} is not in base64, as it should be", quoted(text)))
    };
    let decoded = pairs.iter().map(|(key, value)| Ok((decode(key)?, decode(value)?)));
    let decoded: Result<Pairs, String> = decoded.collect();
    let has_text_keys = |pairs: &Pairs| pairs.iter().all(|(key, _)| bytes::key_text(key).is_some());
    let mut known = vec![list.first().and_then(Node::key).map_or("key", |(name, _)| name), "value"];
    if is_answer || list.iter().all(Node::has_revision) {
        (found.format, pairs) = ("the output of etcdctl", decoded?);
        known.extend(OF_ETCD);
        list.iter().zip(&pairs).for_each(|(item, (key, _))| found.set_life(key, item.life()));
    } else if list
        .iter()
        .all(|item| item.field("flags").and_then(Node::text).is_some_and(is_number))
    {
        found.format = "an export of Consul";
        found.warn("Its values were decoded from base64.".into());
        known.push("flags");
        pairs = pairs
            .into_iter()
            .map(|(key, value)| Ok((key, decode(&value)?)))
            .collect::<Result<_, String>>()?;
    } else if let Ok(decoded) = decoded {
        let is_encoded = has_text_keys(&decoded);
        found.warn(match is_encoded {
            true => "Keys and values were decoded from base64, as etcdctl writes them.".into(),
            false => "Keys and values could be base64, and were taken as they are written.".into(),
        });
        pairs = if is_encoded { decoded } else { pairs };
    }
    found.warn_of("No value, and so no key, was found for", valueless.into_iter());
    warn_of_fields(found, &other_fields(list, &known));
    found.pairs.extend(pairs);
    Ok(())
}

fn is_number(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_digit)
}

/// The names of the fields of these mappings that are not `known`.
fn other_fields<'a>(
    nodes: impl IntoIterator<Item = &'a Node>,
    known: &[&str],
) -> BTreeSet<&'a [u8]> {
    let is_known =
        |name: &&[u8]| known.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()));
    let fields = nodes.into_iter().flat_map(|node| match node {
        Node::Map(fields) => &**fields,
        _ => &[],
    });
    fields.map(|(name, _)| &**name).filter(|name| !is_known(name)).collect()
}

fn warn_of_fields(found: &mut Found, names: &BTreeSet<&[u8]>) {
    found.warn_of("Only keys and values are imported, and not", names.iter().copied());
}

/// The keys of a document whose nested names are joined by slashes.
fn nested_names(document: &Node) -> Result<Pairs, String> {
    let mut pairs = Pairs::new();
    match document {
        Node::Scalar(_) => {
            return Err("it has no names with values. For etcdctl, add -w json".into());
        }
        Node::Null => {}
        _ => flatten(None, document, &mut pairs),
    }
    pairs.sort();
    match pairs.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        Some(twice) => Err(format!("two names give the key {}", quoted(&twice[0].0))),
        None => Ok(pairs),
    }
}

fn flatten(path: Option<&[u8]>, node: &Node, pairs: &mut Pairs) {
    let mut inside = |name: &[u8], node| {
        let path = path.unwrap_or_default();
        let has_slash = path.is_empty() || path.ends_with(b"/") || name.starts_with(b"/");
        flatten(Some(&[path, if has_slash { b"" } else { b"/" }, name].concat()), node, pairs);
    };
    let value: &[u8] = match node {
        Node::Map(fields) if !fields.is_empty() => {
            return fields.iter().for_each(|(name, node)| inside(name, node));
        }
        Node::List(items) if !items.is_empty() => {
            return (0..)
                .zip(items)
                .for_each(|(index, item)| inside(format!("{index}").as_bytes(), item));
        }
        Node::Map(_) => b"{}",
        Node::List(_) => b"[]",
        scalar => scalar.text().unwrap_or_default(),
    };
    pairs.extend(path.map(|path| (path.into(), value.into())));
}
