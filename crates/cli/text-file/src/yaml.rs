//! Parses YAML within a limit on memory. An alias copies its anchor, and anchors may contain
//! aliases, so a small text can stand for gigabytes. Each document is therefore measured first, in
//! a pass that keeps no values.

use std::cell::Cell;
use std::fmt;

use serde::de::{
    self, DeserializeOwned, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess as _,
    Visitor,
};
use serde_yaml_ng::Deserializer;

/// The memory that the values of any text may take, and how much more for each of its bytes.
const BASE_BYTES: usize = 16 << 20;
const BYTES_PER_TEXT_BYTE: usize = 32;

/// The estimated memory of a value without its text, and of the table of a mapping.
const VALUE_BYTES: usize = 32;
const MAPPING_BYTES: usize = 256;

/// The longest prefix in a directive `%TAG`, which the parser copies into each tag.
const TAG_PREFIX_BYTES: usize = 256;

/// Why a text was not parsed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The copies that it asks for would take too much memory.
    #[error("its aliases or tags expand to too much data: use fewer, or shorten what they repeat")]
    TooLarge,
    /// It is not YAML, or does not have the expected form.
    #[error(transparent)]
    Invalid(#[from] serde_yaml_ng::Error),
}

/// Parses a text that has one document.
///
/// # Errors
/// Fails if the text is invalid, has several documents, or expands to too much data.
pub fn parse<T: DeserializeOwned>(text: &[u8]) -> Result<T, Error> {
    Budget::of(text).measure(Deserializer::from_slice(text))?;
    Ok(serde_yaml_ng::from_slice(text)?)
}

/// Parses the documents of a text, which share one limit. The caller stops at the first error.
pub fn documents<T: DeserializeOwned>(text: &[u8]) -> impl Iterator<Item = Result<T, Error>> {
    let budget = Budget::of(text);
    let mut measured = Deserializer::from_slice(text);
    let mut parsed = Deserializer::from_slice(text);
    std::iter::from_fn(move || {
        // Even the step to the next document expands its tags.
        let checked = match budget.check() {
            Ok(()) => budget.measure(measured.next()?),
            refused => refused,
        };
        match checked {
            Ok(()) => Some(T::deserialize(parsed.next()?).map_err(Error::from)),
            Err(error) => Some(Err(error)),
        }
    })
}

struct Budget {
    /// The bytes that further values may take; `None` once they are exceeded.
    left: Cell<Option<usize>>,
    /// The longest run of digits in the text. A number that is a key may be kept as its text, whose
    /// length the parser does not tell.
    number_bytes: usize,
}

impl Budget {
    fn of(text: &[u8]) -> Self {
        let bytes = match text.contains(&b'&') && text.contains(&b'*') {
            true => text.len().saturating_mul(BYTES_PER_TEXT_BYTE).saturating_add(BASE_BYTES),
            // Without aliases, memory grows no faster than the text.
            false => usize::MAX,
        };
        let left = Cell::new((!has_long_tag_prefix(text)).then_some(bytes));
        let digits = text.split(|byte| !byte.is_ascii_digit()).map(<[u8]>::len);
        Self { left, number_bytes: digits.max().unwrap_or(0) }
    }

    fn check(&self) -> Result<(), Error> {
        self.left.get().map(drop).ok_or(Error::TooLarge)
    }

    fn measure(&self, document: Deserializer<'_>) -> Result<(), Error> {
        self.check()?;
        let result = self.deserialize(document);
        self.check()?;
        Ok(result?)
    }

    fn spend<E: de::Error>(&self, bytes: usize) -> Result<(), E> {
        self.left.set(self.left.get().and_then(|left| left.checked_sub(bytes)));
        self.check().map_err(E::custom)
    }
}

fn has_long_tag_prefix(text: &[u8]) -> bool {
    let is_long = |line: &[u8]| {
        let mut words = line.split(u8::is_ascii_whitespace).skip_while(|it| !it.ends_with(b"%TAG"));
        words.any(|word| word.len() > TAG_PREFIX_BYTES)
    };
    text.split(|byte| *byte == b'\n').any(is_long)
}

impl<'de> DeserializeSeed<'de> for &Budget {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.spend(VALUE_BYTES)?;
        deserializer.deserialize_any(self)
    }
}

/// Measures each type of number.
macro_rules! numbers {
    ($($method:ident($type:ty)),*) => {
        $(fn $method<E: de::Error>(self, _: $type) -> Result<(), E> {
            self.spend(self.number_bytes)
        })*
    };
}

impl<'de> Visitor<'de> for &Budget {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    numbers!(visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128), visit_f64(f64));

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_none<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.spend(text.len())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.spend(MAPPING_BYTES)?;
        while entries.next_entry_seed(self, self)?.is_some() {}
        Ok(())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let ((), value) = tagged.variant_seed(self)?;
        value.newtype_variant_seed(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_yaml_ng::Value;

    use super::*;

    fn is_too_large(text: &str) -> bool {
        let all: Result<Vec<Value>, _> = documents(text.as_bytes()).collect();
        matches!(all, Err(Error::TooLarge))
    }

    fn copies(anchor: &str, count: usize) -> String {
        format!("- &a {anchor}\n{}", "- *a\n".repeat(count))
    }

    #[test]
    fn usual_texts_are_parsed_as_without_a_limit() {
        for text in
            ["", "a: &x {b: [1, -2, 0.5, ~, true]}\nc: *x\nd: !tag e\n", "a: [", "a\n---\nb"]
        {
            let expected = serde_yaml_ng::from_str::<Value>(text).map_err(|it| it.to_string());
            assert_eq!(parse(text.as_bytes()).map_err(|it| it.to_string()), expected);
        }
    }

    #[test]
    fn copies_are_refused_above_the_limit() {
        let long = "x".repeat(100_000);
        let size = |count| VALUE_BYTES + (count + 1) * (VALUE_BYTES + long.len());
        let limit = |count| BASE_BYTES + BYTES_PER_TEXT_BYTE * copies(&long, count).len();
        let most = (0..).take_while(|count| size(*count) <= limit(*count)).count() - 1;
        assert!(!is_too_large(&copies(&long, most)));
        assert!(is_too_large(&copies(&long, most + 1)));
        assert!(matches!(parse::<Value>(copies(&long, 1000).as_bytes()), Err(Error::TooLarge)));
    }

    #[test]
    fn each_way_to_repeat_a_value_counts() {
        let long = "x".repeat(100_000);
        let nested = format!("- &a {long}\n- &b [{}]\n- [{}]", "*a,".repeat(30), "*b,".repeat(30));
        let mappings = copies(&format!("[{}]", "{},".repeat(1000)), 100);
        let tags = copies(&format!("!{long} a"), 1000);
        let in_documents = format!("---\n{}", copies(&long, 150)).repeat(2);
        let prefixes = format!("%TAG !e! {long}\n---\n{}", "- !e!a b\n".repeat(1000));
        let keys = format!("- &a 0.{}\n{}", "1".repeat(100_000), "- *a : b\n".repeat(1000));
        for text in [nested, mappings, tags, in_documents, prefixes, keys] {
            assert!(is_too_large(&text), "{text:.20}");
        }
    }
}
