//! Reads YAML. It is parsed twice: once for its shape, and once for its scalars as they are
//! written, so that `1.10` does not become `1.1`.

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_yaml_ng::Value;

use super::{Pairs, join};

pub(super) fn read(text: &str) -> Result<Pairs, String> {
    // The parser would drop this tag, and leave the value in base64.
    if text.contains("!!binary") {
        return Err("it has !!binary values: export the keys as JSON instead".into());
    }
    let (documents, mut pairs) = (serde_yaml_ng::Deserializer::from_str, Pairs::new());
    for (first, second) in documents(text).zip(documents(text)) {
        match &Value::deserialize(first).map_err(|error| error.to_string())? {
            Value::Null => {}
            shape @ (Value::Mapping(_) | Value::Sequence(_)) => {
                let node = Node { path: String::new(), shape };
                pairs.extend(node.deserialize(second).map_err(|error| error.to_string())?);
            }
            _ => return Err("it has no names with values. For etcdctl, add -w json".into()),
        }
    }
    Ok(pairs)
}

/// A node whose shape is known.
struct Node<'a> {
    path: String,
    shape: &'a Value,
}

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = Pairs;

    fn deserialize<D: Deserializer<'de>>(self, node: D) -> Result<Pairs, D::Error> {
        match self.shape {
            Value::Tagged(tagged) => {
                Err(serde::de::Error::custom(format!("the tag {} is not understood", tagged.tag)))
            }
            Value::Mapping(_) => node.deserialize_map(self),
            Value::Sequence(_) => node.deserialize_seq(self),
            shape => {
                let text = Some(String::deserialize(node)?).filter(|_| !shape.is_null());
                Ok(vec![(self.path.into(), text.unwrap_or_default().into())])
            }
        }
    }
}

impl Node<'_> {
    /// The pairs of a collection. An empty one is a value itself.
    fn or_empty(self, pairs: Pairs, empty: &str) -> Pairs {
        let is_value = pairs.is_empty() && !self.path.is_empty();
        if is_value { vec![(self.path.into(), empty.into())] } else { pairs }
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = Pairs;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping or a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Pairs, A::Error> {
        let mut pairs = Pairs::new();
        for (index, shape) in self.shape.as_sequence().into_iter().flatten().enumerate() {
            let path = join(&self.path, &index.to_string());
            pairs.extend(items.next_element_seed(Node { path, shape })?.unwrap_or_default());
        }
        Ok(self.or_empty(pairs, "[]"))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Pairs, A::Error> {
        let (mut pairs, mut merged, mut names) = (Pairs::new(), Vec::new(), BTreeSet::new());
        for shape in self.shape.as_mapping().into_iter().flat_map(|fields| fields.values()) {
            let name: String = fields.next_key()?.unwrap_or_default();
            if name == "<<" {
                merged = fields.next_value_seed(Node { path: String::new(), shape })?;
                if shape.is_sequence() {
                    return Err(serde::de::Error::custom(
                        "a merge of several mappings is not read",
                    ));
                }
            } else {
                pairs
                    .extend(fields.next_value_seed(Node { path: join(&self.path, &name), shape })?);
                names.insert(name);
            }
        }
        // The mapping's own fields replace those that it merges.
        for (key, value) in merged {
            let key = String::from_utf8_lossy(&key);
            let mut ends = key.match_indices('/').map(|(end, _)| end).chain([key.len()]);
            if !ends.any(|end| names.contains(&key[..end])) {
                pairs.push((join(&self.path, &key).into(), value));
            }
        }
        Ok(self.or_empty(pairs, "{}"))
    }
}
