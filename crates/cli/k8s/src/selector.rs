//! Label selectors, as `kubectl get -l` takes them.

use crate::object::Object;

/// Requirements that all have to hold.
#[derive(Debug, Default)]
pub struct Selector(Vec<Requirement>);

#[derive(Debug)]
struct Requirement {
    label: String,
    /// The values of which the label has one; `None` for any.
    values: Option<Vec<String>>,
    is_negated: bool,
}

impl Selector {
    /// Parses `a=b`, `a!=b`, `a in (b,c)`, `a notin (b,c)`, `a` and `!a`, separated by commas.
    ///
    /// # Errors
    /// Names the requirement that is none of these.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut is_in_set = false;
        let is_separator = |letter| {
            is_in_set = letter == '(' || is_in_set && letter != ')';
            letter == ',' && !is_in_set
        };
        let parse = |part: &str| {
            Requirement::parse(part.trim()).ok_or_else(|| {
                format!(
                    "unable to parse requirement {part:?}: write a=b, a!=b, a in (b,c), \
                     a notin (b,c), a or !a"
                )
            })
        };
        match text.trim() {
            "" => Ok(Self::default()),
            text => text.split(is_separator).map(parse).collect::<Result<_, _>>().map(Self),
        }
    }

    /// Whether it selects all objects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it selects this object.
    #[must_use]
    pub fn matches(&self, object: &Object) -> bool {
        self.0.iter().all(|Requirement { label, values, is_negated }| {
            let has =
                |value: &str| values.as_ref().is_none_or(|all| all.iter().any(|v| v == value));
            object.json["metadata"]["labels"][label].as_str().is_some_and(has) != *is_negated
        })
    }
}

impl Requirement {
    fn parse(text: &str) -> Option<Self> {
        let (label, values, is_negated) = if let Some((before, set)) = text.split_once('(') {
            let (label, operator) = before.trim().split_once(' ')?;
            let is_negated = ["in", "notin"].iter().position(|one| *one == operator.trim())? == 1;
            (label, Some(set.strip_suffix(')')?), is_negated)
        } else if let Some((label, value)) = text.split_once("!=") {
            (label, Some(value), true)
        } else if let Some((label, value)) = text.split_once('=') {
            (label, Some(value.strip_prefix('=').unwrap_or(value)), false)
        } else {
            text.strip_prefix('!').map_or((text, None, false), |label| (label, None, true))
        };
        let word = |text: &str| {
            let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
            text.trim().chars().all(is_valid).then(|| text.trim().to_owned())
        };
        let values = match values {
            Some(values) => Some(values.split(',').map(word).collect::<Option<_>>()?),
            None => None,
        };
        Some(Self { label: word(label).filter(|label| !label.is_empty())?, values, is_negated })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_selects_as_in_kubernetes() {
        let pod = br#"{"apiVersion":"v1","kind":"Pod","metadata":{"labels":{"a":"1","b":""}}}"#;
        let pod = Object::read(pod, 1).unwrap();
        let selects = |text| Selector::parse(text).map(|selector| selector.matches(&pod)).ok();
        for text in ["", "a=1", "a == 1,b=", "c!=1", "a in (2, 1),!c", "c notin (1),b"] {
            assert_eq!(selects(text), Some(true), "{text}");
        }
        for text in ["a=2", "a=1,c", "a!=1", "a notin (1,2)", "!b", "c in ()"] {
            assert_eq!(selects(text), Some(false), "{text}");
        }
        for text in ["a>1", "=1", "a,", "a in (1", "a on (1)", "a b", "a=1=2"] {
            assert_eq!(selects(text), None, "{text}");
        }
    }
}
