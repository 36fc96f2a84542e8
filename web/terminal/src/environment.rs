//! The variables that last from one line to the next. A pasted script may name its cluster in one
//! line, with `export ETCDCTL_ENDPOINTS=…`, and change it in the next.

use std::collections::BTreeMap;

use crate::files::{HOME, working_directory};
use crate::line::Line;
use crate::words::assignment;

/// The variables that were set.
#[derive(Default)]
pub(crate) struct Environment(BTreeMap<String, String>);

impl Environment {
    /// Runs a line that only sets or unsets variables. Returns false for any other line.
    pub(crate) fn apply(&mut self, line: &Line) -> bool {
        let words: Vec<_> = line.words.iter().map(|word| String::from_utf8_lossy(word)).collect();
        match words.split_first() {
            // An assignment counts as exported, because its `export` may be in another line.
            _ if line.is_named => return false,
            None if !line.variables.is_empty() => self.0.extend(line.variables.iter().cloned()),
            Some((first, rest)) if first == "export" => {
                let assigned = rest.iter().filter_map(|word| assignment(word));
                self.0.extend(assigned.map(|(name, value)| (name.to_owned(), value.to_owned())));
            }
            Some((first, rest)) if first == "unset" => {
                self.0.retain(|name, _| !rest.iter().any(|word| word == name));
            }
            _ => return false,
        }
        true
    }

    /// All variables, one in a line.
    pub(crate) fn list(&self) -> String {
        self.0.iter().flat_map(|(name, value)| [name, "=", value, "\n"]).collect()
    }

    pub(crate) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).cloned().or_else(|| match name {
            "HOME" => Some(HOME.into()),
            "PWD" => Some(working_directory()),
            _ => None,
        })
    }

    /// The variables of etcdctl for a command. Those that are assigned in its own line take
    /// precedence.
    pub(crate) fn with(&self, own: Vec<(String, String)>) -> Vec<(String, String)> {
        let mut all = self.0.clone();
        all.extend(own);
        all.into_iter().filter(|(name, _)| name.starts_with("ETCDCTL_")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_last_until_they_are_unset() {
        let mut environment = Environment::default();
        let mut apply = |line| environment.apply(&Line::parse(line, &|_| None).unwrap());
        assert!(apply("export A=1 ETCDCTL_ENDPOINTS=a:1 ETCDCTL_API=3") && apply("ETCDCTL_USER=u"));
        assert!(apply("unset ETCDCTL_API") && !apply("ETCDCTL_HEX=1 get export") && !apply(""));
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let own = vec![pair("ETCDCTL_USER", "v")];
        let all = [pair("ETCDCTL_ENDPOINTS", "a:1"), pair("ETCDCTL_USER", "v")];
        assert_eq!(environment.with(own), all);
        assert_eq!(
            [environment.get("A"), environment.get("ETCDCTL_API")],
            [Some("1".into()), None]
        );
    }
}
