//! Facts about a cluster as names and values, and conditions on them.

use litemap::LiteMap;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

/// Values by name: `revision` is `17`, `leader` is `2`. An unknown value is `none`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(String, String)>", into = "Vec<(String, String)>")]
pub struct Facts(LiteMap<String, String>);

impl From<Vec<(String, String)>> for Facts {
    fn from(pairs: Vec<(String, String)>) -> Self {
        Self(pairs.into_iter().collect())
    }
}

impl From<Facts> for Vec<(String, String)> {
    fn from(facts: Facts) -> Self {
        facts.0.into_iter().collect()
    }
}

/// The value of an unknown fact, or of something that does not exist.
pub(super) const NONE: &str = "none";

/// Prefixes of facts about single keys and locks: `value KEY`, `holder of NAME` and so on.
const KEY_FACT_PREFIXES: [&str; 19] = [
    "value ",
    "version ",
    "created ",
    "changed ",
    "lease ",
    "last values of ",
    "end of ",
    "watched ",
    "reported ",
    "reads of ",
    "old reads of ",
    "old revision of ",
    "stale reads of ",
    "compacted reads of ",
    "swaps of ",
    "refused swaps of ",
    "holder of ",
    "waiters of ",
    "handovers of ",
];

/// The facts that name members. Their values look like numbers, but count nothing.
const MEMBER_FACTS: [&str; 4] = ["leader", "serving member", "member cut off", "members away"];

/// The key that a fact is about.
pub(super) fn key_of(fact: &str) -> Option<&str> {
    KEY_FACT_PREFIXES.iter().find_map(|start| fact.strip_prefix(start))
}

impl Facts {
    /// Sets a fact.
    pub fn set(&mut self, name: impl Into<String>, value: impl ToString) {
        self.0.insert(name.into(), value.to_string());
    }

    /// Sets a fact whose value may be unknown.
    pub fn set_if(&mut self, name: impl Into<String>, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.set(name, value);
        }
    }

    /// The value of a fact, or `none`.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or(NONE, String::as_str)
    }

    /// Adds one to a counter.
    pub fn count(&mut self, name: &str) {
        self.set(name, number(self.get(name)).unwrap_or(0) + 1);
    }

    /// Adds all facts of another set, which replace existing ones.
    pub fn extend(&mut self, other: &Self) {
        self.0.extend(other.0.clone());
    }

    /// Takes out of these facts what has changed from `last` to `now`, so that comparisons with
    /// them come out as they did.
    pub(super) fn shift(&mut self, last: &Self, now: &Self) {
        for name in last.0.keys().chain(now.0.keys().filter(|name| !last.0.contains_key(*name))) {
            let values = [&*self, last, now].map(|facts| facts.get(name));
            match values.map(number) {
                _ if values[1] == values[2] => {}
                _ if values[0] == values[1] => self.set(name, now.get(name)),
                [Some(own), Some(last), Some(now)] if !MEMBER_FACTS.contains(&&**name) => {
                    self.set(name, own.wrapping_add(now.wrapping_sub(last)));
                }
                _ => {}
            }
        }
    }

    /// Replaces `{names}` in a text by their values. A name begins with a letter or a digit, so the
    /// braces of JSON and of a JSONPath stay.
    pub fn fill(&self, text: &str) -> String {
        let mut filled = String::with_capacity(text.len());
        let mut rest = text;
        while let Some((before, inside)) = rest.split_once('{') {
            let named = inside
                .split_once('}')
                .filter(|_| inside.starts_with(|c: char| c.is_ascii_alphanumeric()));
            let (value, after) =
                named.map_or(("{", inside), |(name, after)| (self.get(name), after));
            filled += before;
            filled += value;
            rest = after;
        }
        filled + rest
    }
}

/// A condition, such as `revision > before` or `leader = none or running < 2 and frozen = 0`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The condition holds if all clauses of any of these hold.
    alternatives: Vec<Vec<Clause>>,
}

impl Condition {
    /// Parses a condition.
    pub fn parse(text: &str) -> Result<Self, String> {
        let clauses = |all: &str| all.split(" and ").map(Clause::parse).collect();
        Ok(Self { alternatives: text.split(" or ").map(clauses).collect::<Result<_, _>>()? })
    }

    /// Whether the condition holds. `before` are the facts at the beginning of the step.
    pub fn holds(&self, before: &Facts, now: &Facts) -> bool {
        self.alternatives.iter().any(|all| all.iter().all(|clause| clause.holds(before, now)))
    }

    /// The names of the facts that the condition compares.
    pub fn facts(&self) -> impl Iterator<Item = &str> {
        self.alternatives.iter().flatten().map(|clause| clause.fact.as_str())
    }
}

/// The comparison of one fact with a value.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Clause {
    /// The fact's name.
    fact: String,
    comparison: Comparison,
    /// The operand: a value, which may contain `{fact}` placeholders, or `before` (the fact's value
    /// when the step began), optionally with an increment as in `before + 2`. `{leader before}` is
    /// the value of another fact when the step began.
    operand: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Has,
    Lacks,
}

/// The sign for each comparison.
const OPERATORS: [(&str, Comparison); 8] = [
    (" != ", Comparison::NotEqual),
    (" >= ", Comparison::AtLeast),
    (" <= ", Comparison::AtMost),
    (" = ", Comparison::Equal),
    (" > ", Comparison::Greater),
    (" < ", Comparison::Less),
    (" has ", Comparison::Has),
    (" lacks ", Comparison::Lacks),
];

impl Clause {
    fn parse(text: &str) -> Result<Self, String> {
        let split = |&(operator, comparison): &(&str, Comparison)| {
            let (fact, operand) = text.split_once(operator)?;
            Some(Self { fact: fact.trim().into(), comparison, operand: operand.trim().into() })
        };
        OPERATORS.iter().find_map(split).ok_or_else(|| {
            format!("`{text}` is not a condition; write one as `revision > before` or `leader = 2`")
        })
    }

    fn holds(&self, before: &Facts, now: &Facts) -> bool {
        let value = now.get(&self.fact);
        let operand = self.resolve_operand(before, now);
        let order = match (number(value), number(&operand)) {
            _ if value == operand => Some(Ordering::Equal),
            (Some(value), Some(operand)) => Some(value.cmp(&operand)),
            _ => None,
        };
        match self.comparison {
            Comparison::Equal => value == operand,
            Comparison::NotEqual => value != operand,
            Comparison::Less => order == Some(Ordering::Less),
            Comparison::AtMost => order.is_some_and(Ordering::is_le),
            Comparison::Greater => order == Some(Ordering::Greater),
            Comparison::AtLeast => order.is_some_and(Ordering::is_ge),
            Comparison::Has => value.contains(&operand),
            Comparison::Lacks => !value.contains(&operand),
        }
    }

    fn resolve_operand(&self, before: &Facts, now: &Facts) -> String {
        if let Some(fact) = self.operand.strip_prefix('{').and_then(|o| o.strip_suffix(" before}"))
        {
            return before.get(fact).to_owned();
        }
        let Some(increment) = self.operand.strip_prefix("before") else {
            return now.fill(&self.operand);
        };
        let previous = before.get(&self.fact);
        match (number(previous), increment.trim_start_matches([' ', '+']).parse::<i64>()) {
            (Some(previous), Ok(increment)) => (previous + increment).to_string(),
            _ => previous.to_owned(),
        }
    }
}

/// Parses a value as a number. `none` is 0, because a counter is unset until its first event.
fn number(value: &str) -> Option<i64> {
    if value == NONE { Some(0) } else { value.parse().ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(all: &[(&str, &str)]) -> Facts {
        let mut facts = Facts::default();
        for (name, value) in all {
            facts.set(*name, value);
        }
        facts
    }

    #[test]
    fn conditions_compare_numbers_texts_and_earlier_facts() {
        let before = facts(&[("revision", "9"), ("leader", "1")]);
        let now =
            facts(&[("revision", "11"), ("leader", "2"), ("value a/b", "x = y"), ("puts", "1")]);
        let holds = |text: &str| Condition::parse(text).unwrap().holds(&before, &now);
        for text in [
            "revision > before",
            "revision >= before + 2",
            "revision = 11",
            "leader != before",
            "leader != none",
            "puts > before",
            "puts >= before + 1",
            "leader = {leader}",
            "puts = {leader before}",
            "value a/b = x = y",
            "value c = none",
            "leader = 1 or leader = 2 and puts = 1",
            "value a/b has y and value a/b lacks z",
        ] {
            assert!(holds(text), "{text}");
        }
        for text in ["revision > before + 2", "revision <= 9", "leader = 1", "term > before"] {
            assert!(!holds(text), "{text}");
        }
        assert!(!holds("leader = 1 or leader = 2 and puts = 2"));
        assert!(Condition::parse("revision grows").is_err());
    }

    #[test]
    fn facts_are_inserted_into_texts() {
        let facts = facts(&[("leader", "2")]);
        assert_eq!(facts.fill("Member {leader} of {size}, {open"), "Member 2 of none, {open");
        assert_eq!(facts.fill(r#"{.a} {"b":"{leader}"}"#), r#"{.a} {"b":"2"}"#);
    }
}
