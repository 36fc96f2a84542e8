//! Kubernetes' built-in resources and their messages. `go run -C tests/etcd/kubernetes ./table`
//! generates `table.in`, whose first line names the release. The others are:
//!
//! | line | words |
//! |---|---|
//! | `R` | a resource's name with its group, its kind, `namespace` or `cluster`, its short names |
//! | `K` | an API version, a kind, the index of its message |
//! | `M` | the fields of the next message, each as `[NUMBER=]NAME`, [`Presence`] and [`Type`] |
//!
//! A field without a number follows the one before it. One without a name is inlined in JSON.

use std::sync::LazyLock;

const TEXT: &str = include_str!("table.in");

/// The index of `ObjectMeta`, which is the first field of every kind.
pub(crate) const METADATA: usize = 2;

static MESSAGES: LazyLock<Vec<Vec<Field>>> =
    LazyLock::new(|| lines("M").enumerate().map(fields).collect());

pub(crate) struct Field {
    pub(crate) number: u64,
    pub(crate) name: &'static str,
    pub(crate) presence: Presence,
    pub(crate) shape: Shape,
    pub(crate) of: Type,
}

/// When JSON has a field. Protobuf has all fields but Go's nil pointers and empty collections.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// `!`
    Always,
    /// `:`
    UnlessZero,
    /// `?`
    IfSet,
    /// `~`
    NullUnlessSet,
}

#[derive(Clone, Copy)]
pub(crate) enum Shape {
    Single,
    /// `[`
    List,
    /// `{`, with strings as keys.
    Map,
}

#[derive(Clone, Copy)]
pub(crate) enum Type {
    Bool,
    Integer,
    String,
    Bytes,
    Time,
    MicroTime,
    Quantity,
    IntOrString,
    /// A message whose first field has JSON.
    Json,
    /// A message whose first field is a list of strings.
    Strings,
    Message(usize),
}

/// The release of Kubernetes whose definitions are known, such as `v1.37.3`.
#[must_use]
pub fn release() -> &'static str {
    TEXT.lines().next().unwrap_or_default()
}

/// The words of each line that begins with this letter.
pub(crate) fn lines(letter: &str) -> impl Iterator<Item = Vec<&'static str>> {
    let own = TEXT.lines().filter_map(move |line| line.strip_prefix(letter));
    own.map(|rest| rest.split_whitespace().collect())
}

pub(crate) fn message(index: usize) -> &'static [Field] {
    &MESSAGES[index]
}

/// The index of a kind's message.
pub(crate) fn kind(api_version: &str, kind: &str) -> Option<usize> {
    static KINDS: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| lines("K").collect());
    KINDS.iter().find(|words| words[..2] == [api_version, kind])?[2].parse().ok()
}

fn fields((index, words): (usize, Vec<&'static str>)) -> Vec<Field> {
    let mut last = 0;
    let parse = |word| {
        let field = field(word, last + 1, index).expect("the table is generated");
        last = field.number;
        field
    };
    words.into_iter().map(parse).collect()
}

fn field(word: &'static str, next: u64, parent: usize) -> Option<Field> {
    let (number, word) = match word.split_once('=') {
        Some((number, rest)) => (number.parse().ok()?, rest),
        None => (next, word),
    };
    let (name, rest) = word.split_at(word.find(['!', ':', '?', '~'])?);
    let presence = match &rest[..1] {
        "!" => Presence::Always,
        ":" => Presence::UnlessZero,
        "?" => Presence::IfSet,
        _ => Presence::NullUnlessSet,
    };
    let (shape, rest) = match rest[1..].split_at(1) {
        ("[", rest) => (Shape::List, rest),
        ("{", rest) => (Shape::Map, rest),
        _ => (Shape::Single, &rest[1..]),
    };
    let of = match rest {
        "b" => Type::Bool,
        "i" => Type::Integer,
        "s" => Type::String,
        "y" => Type::Bytes,
        "t" => Type::Time,
        "m" => Type::MicroTime,
        "q" => Type::Quantity,
        "o" => Type::IntOrString,
        "j" => Type::Json,
        "x" => Type::Strings,
        "^" => Type::Message(parent),
        index => Type::Message(index.parse().ok()?),
    };
    Some(Field { number, name, presence, shape, of })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_begins_with_the_metadata() {
        assert_eq!(message(METADATA)[1].name, "generateName");
        for words in lines("K") {
            let first = &message(kind(words[0], words[1]).unwrap())[0];
            assert!(matches!(first.of, Type::Message(METADATA)) && first.number == 1, "{words:?}");
        }
    }
}
