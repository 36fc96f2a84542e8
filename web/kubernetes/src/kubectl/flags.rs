//! Parses the command line of kubectl. A flag that the model would have to ignore is refused.

use super::{Failure, error};

/// The flags with a value: the name, the letter, and the commands that take it.
const OPTIONS: [(&str, &str, &str); 10] = [
    ("dry-run", "", "create"),
    ("filename", "f", "apply create delete"),
    ("from-literal", "", "create"),
    ("image", "", "create"),
    ("namespace", "n", VERBS),
    ("output", "o", "create get"),
    ("raw", "", "get"),
    ("replicas", "r", "create scale"),
    ("request-timeout", "", VERBS),
    ("selector", "l", "delete get"),
];
/// The flags without a value, likewise.
const SWITCHES: [(&str, &str, &str); 5] = [
    ("all", "", "delete"),
    ("all-namespaces", "A", "get"),
    ("help", "h", VERBS),
    ("ignore-not-found", "", "delete"),
    ("no-headers", "", "get"),
];
const VERBS: &str = "apply create delete get help scale version";

#[derive(Default)]
pub(super) struct Line {
    pub(super) verb: String,
    pub(super) arguments: Vec<String>,
    flags: Vec<(&'static str, String)>,
}

impl Line {
    pub(super) fn parse(words: &[String]) -> Result<Self, Failure> {
        let (mut line, mut words) = (Self::default(), words.iter());
        let mut used = Vec::new();
        while let Some(word) = words.next() {
            let Some((flag, value)) = split_flag(word) else {
                match &*line.verb {
                    "" => line.verb = checked_verb(word)?,
                    _ => line.arguments.push(word.clone()),
                }
                continue;
            };
            let is_it = |(name, letter, _): &(&str, &str, &str)| {
                flag.strip_prefix("--").map_or(flag[1..] == **letter, |long| long == *name)
            };
            let (name, verbs, value) = if let Some((name, _, verbs)) =
                OPTIONS.into_iter().find(is_it)
            {
                let value = value.or_else(|| words.next().map(String::as_str));
                (name, verbs, value.ok_or_else(|| error(&format!("{flag} needs an argument")))?)
            } else if let (Some((name, _, verbs)), None) = (SWITCHES.into_iter().find(is_it), value)
            {
                (name, verbs, "")
            } else {
                return Err(error(&format!("the model's kubectl has no {word}; see kubectl help")));
            };
            used.push((flag, verbs));
            line.flags.push((name, value.into()));
        }
        if line.verb.is_empty() || line.has("help") {
            return Ok(Self::default());
        }
        match used.into_iter().find(|(_, verbs)| !has_word(verbs, &line.verb)) {
            Some((flag, _)) => {
                Err(error(&format!("the model's {} has no {flag}; see kubectl help", line.verb)))
            }
            None => Ok(line),
        }
    }

    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.flags.iter().filter(move |flag| flag.0 == name).map(|flag| &*flag.1)
    }

    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.all(name).last()
    }

    pub(super) fn has(&self, name: &'static str) -> bool {
        self.get(name).is_some()
    }

    pub(super) fn namespace(&self) -> &str {
        self.get("namespace").filter(|name| !name.is_empty()).unwrap_or("default")
    }

    pub(super) fn replicas(&self) -> Result<Option<i64>, Failure> {
        let invalid = |text| error(&format!("invalid argument {text:?} for \"--replicas\" flag"));
        self.get("replicas").map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    /// The value of `--request-timeout`, unless that is 0.
    pub(super) fn timeout_ms(&self) -> Result<Option<u64>, Failure> {
        let text = self.get("request-timeout").unwrap_or("0");
        let seconds = text.parse().map(std::time::Duration::from_secs);
        let timeout = seconds.or_else(|_| units::duration::parse_duration(text));
        let timeout = timeout.map_err(|_| error("--request-timeout takes a time such as 5s"))?;
        Ok(u64::try_from(timeout.as_millis()).ok().filter(|milliseconds| *milliseconds > 0))
    }
}

/// Splits `--name=value`, `-n=value` or `-nvalue`. Returns `None` if the word is no flag.
fn split_flag(word: &str) -> Option<(&str, Option<&str>)> {
    if word.starts_with("--") {
        return Some(word.split_once('=').map_or((word, None), |(flag, rest)| (flag, Some(rest))));
    }
    let letter = word.strip_prefix('-')?.chars().next()?;
    let (flag, rest) = word.split_at(1 + letter.len_utf8());
    Some((flag, (!rest.is_empty()).then(|| rest.strip_prefix('=').unwrap_or(rest))))
}

fn checked_verb(word: &str) -> Result<String, Failure> {
    match has_word(VERBS, word) {
        true => Ok(word.into()),
        false if has_word("changed deleted recover", word) => {
            Err(error(&format!("{word} reads etcd itself: write `kvorum kubectl {word}`")))
        }
        false => Err(error(&format!(
            "the model's kubectl has no {word:?}, only get, create, apply, scale and delete"
        ))),
    }
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|own| own == word)
}
