//! Parses YAML, with its scalars as they are written, so that `1.10` does not become `1.1`.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use saphyr_parser::{Event, Parser, ScalarStyle, ScanError, StrInput, Tag};

use super::quoted;
use super::tree::Node;

/// The deepest nesting that is read.
const DEPTH_MAX: usize = 128;

/// The most bytes that anchors and aliases may copy in one file. A few lines can ask for gigabytes.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// What a node takes besides its text.
const NODE_BYTES: usize = 32;

/// The documents of a text.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, String> {
    let (anchors, line, copied_bytes) = <_>::default();
    let mut reader = Reader { parser: Parser::new_from_str(text), anchors, line, copied_bytes };
    let mut documents = Vec::new();
    loop {
        match reader.event()? {
            Event::StreamEnd => return Ok(documents),
            Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd | Event::Nothing => {}
            event => documents.push(reader.node(event, 0)?),
        }
    }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    /// The line of the last event.
    line: usize,
    copied_bytes: usize,
}

impl<'a> Reader<'a> {
    fn event(&mut self) -> Result<Event<'a>, String> {
        let explain = |error: ScanError| {
            format!("it is not valid YAML: {} in line {}", error.info(), error.marker().line())
        };
        let Some(next) = self.parser.next_event() else { return Ok(Event::StreamEnd) };
        let (event, span) = next.map_err(explain)?;
        self.line = span.start.line();
        Ok(event)
    }

    fn error(&self, what: &str) -> String {
        format!("line {} {what}", self.line)
    }

    /// Reads the node that begins with `event`.
    fn node(&mut self, event: Event<'a>, depth: usize) -> Result<Node, String> {
        let (node, anchor) = match event {
            _ if depth > DEPTH_MAX => return Err(self.error("is nested too deeply")),
            Event::Alias(anchor) => {
                let node =
                    self.anchors.get(&anchor).ok_or_else(|| self.error("refers to itself"))?;
                let node = node.clone();
                self.count_copy(&node, depth)?;
                return Ok(node);
            }
            Event::Scalar(text, style, anchor, tag) => {
                (self.scalar(&text, style, tag.as_deref())?, anchor)
            }
            Event::SequenceStart(anchor, tag) => {
                self.check_tag(tag.as_deref())?;
                let mut items = Vec::new();
                loop {
                    match self.event()? {
                        Event::SequenceEnd => break (Node::List(items), anchor),
                        event => items.push(self.node(event, depth + 1)?),
                    }
                }
            }
            Event::MappingStart(anchor, tag) => {
                self.check_tag(tag.as_deref())?;
                (self.mapping(depth + 1)?, anchor)
            }
            _ => return Err(self.error("ends too early")),
        };
        if anchor > 0 {
            self.count_copy(&node, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn count_copy(&mut self, node: &Node, depth: usize) -> Result<(), String> {
        self.copied_bytes +=
            NODE_BYTES + if let Node::Scalar(text) = node { text.len() } else { 0 };
        match node {
            _ if self.copied_bytes > COPIED_BYTES_MAX || depth > DEPTH_MAX => {
                Err(self.error("has an alias that makes the file too large"))
            }
            Node::List(items) => items.iter().try_for_each(|item| self.count_copy(item, depth + 1)),
            Node::Map(fields) => fields.iter().try_for_each(|(name, node)| {
                self.copied_bytes += name.len();
                self.count_copy(node, depth + 1)
            }),
            Node::Null | Node::Scalar(_) => Ok(()),
        }
    }

    fn check_tag(&self, tag: Option<&Tag>) -> Result<(), String> {
        match tag.filter(|tag| !tag.is_yaml_core_schema()) {
            Some(Tag { handle, suffix }) => {
                Err(self.error(&format!("has the tag {handle}{suffix}, which is not understood")))
            }
            None => Ok(()),
        }
    }

    fn scalar(&self, text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Node, String> {
        self.check_tag(tag)?;
        match (tag.map(|tag| &*tag.suffix), style, text) {
            (Some("binary"), ..) => {
                let decoded = STANDARD.decode(text.split_whitespace().collect::<String>());
                decoded.map(Node::Scalar).map_err(|_| self.error("has !!binary that is not base64"))
            }
            (None, ScalarStyle::Plain, "" | "~" | "null" | "Null" | "NULL")
            | (Some("null"), ..) => Ok(Node::Null),
            _ => Ok(Node::Scalar(text.into())),
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Node, String> {
        let (mut fields, mut merged, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
        loop {
            let name = match self.event()? {
                Event::MappingEnd => break,
                Event::Scalar(text, ScalarStyle::Plain, _, None) if text == "<<" => None,
                // A name such as `null` is text.
                Event::Scalar(text, _, 0, None) => Some(text.as_bytes().to_vec()),
                event => match self.node(event, depth)? {
                    Node::Scalar(name) => Some(name),
                    _ => return Err(self.error("has a name that is not text")),
                },
            };
            if let Some(name) = name.as_ref().filter(|name| !names.insert((*name).clone())) {
                return Err(self.error(&format!("has the name {} again", quoted(name))));
            }
            let event = self.event()?;
            match (name, self.node(event, depth)?) {
                (Some(name), node) => fields.push((name, node)),
                (None, Node::List(mappings)) => merged.extend(mappings),
                (None, mapping) => merged.push(mapping),
            }
        }
        // The mapping's own fields replace those that it merges, and earlier ones later ones.
        for mapping in merged {
            let Node::Map(more) = mapping else {
                return Err(self.error("merges what is no mapping"));
            };
            fields.extend(more.into_iter().filter(|(name, _)| names.insert(name.clone())));
        }
        Ok(Node::Map(fields))
    }
}
