//! Tab completion for terminals that have no shell to do it, such as the one in the browser.

use api::Bytes;

use crate::Action;
use crate::grammar::{CommandKind, Flag, Input, Kind, consumes_next_word, find, flags};
use crate::table::ROOT;

/// The possible next words of a command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Suggestion {
    /// One of these words: commands, flags, or the values of a flag.
    Words(Vec<String>),
    /// A key in the cluster.
    Key,
}

/// Suggests completions for `prefix`, the partly typed word that follows `words`.
pub fn suggest(words: &[Bytes], prefix: &str) -> Suggestion {
    let matching = |candidates: &mut dyn Iterator<Item = String>| {
        let mut candidates: Vec<String> =
            candidates.filter(|word| word.starts_with(prefix)).collect();
        candidates.sort_unstable();
        Suggestion::Words(candidates)
    };
    let Ok((path, rest)) = find(&ROOT, words) else { return Suggestion::Words(Vec::new()) };
    let command = path.last().expect("a path begins with the root");
    let last = words.last().map(|word| String::from_utf8_lossy(word)).unwrap_or_default();
    if last.starts_with('-') && last.len() > 1 && last != "--" && consumes_next_word(&path, &last) {
        let formats = ["fields", "json", "protobuf", "simple", "table"];
        return match last.trim_start_matches('-') {
            "w" | "write-out" => matching(&mut formats.into_iter().map(String::from)),
            "order" => matching(&mut ["ASCEND", "DESCEND"].into_iter().map(String::from)),
            "sort-by" => {
                let candidates = ["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"];
                matching(&mut candidates.into_iter().map(String::from))
            }
            _ => Suggestion::Words(Vec::new()),
        };
    }
    if prefix.starts_with('-') {
        let name = |flag: &Flag| match flag.kind {
            Kind::Bool if flag.default == "true" => format!("--{}=false", flag.name),
            _ => format!("--{}", flag.name),
        };
        return matching(&mut flags(&path).map(name));
    }
    match command.kind {
        CommandKind::Group(commands) => {
            matching(&mut commands.iter().map(|command| command.name.to_owned()))
        }
        CommandKind::Leaf(Action::Help) if rest.is_empty() => {
            matching(&mut ROOT.commands().iter().map(|command| command.name.to_owned()))
        }
        CommandKind::Leaf(action) if takes_key(action, words) => Suggestion::Key,
        CommandKind::Leaf(_) => Suggestion::Words(Vec::new()),
    }
}

/// Whether the next argument is a key.
fn takes_key(action: Action, words: &[Bytes]) -> bool {
    let max_keys = match action {
        Action::Get | Action::Del | Action::Watch => 2,
        Action::Put => 1,
        _ => 0,
    };
    Input::parse(&ROOT, words).is_ok_and(|input| input.args.len() < max_keys)
}

/// Whether a command runs until it is interrupted, and reads no input. A terminal can keep such a
/// command in the background, and accept the next one.
pub fn runs_until_interrupted(words: &[Bytes]) -> bool {
    let Ok(input) = Input::parse(&ROOT, words) else { return false };
    let CommandKind::Leaf(action) = input.command().kind else { return false };
    !input.is_on("help")
        && match action {
            Action::Watch => !input.is_on("interactive"),
            Action::LeaseKeepAlive => !input.is_on("once"),
            Action::Lock | Action::Elect => true,
            _ => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<Bytes> {
        line.split_whitespace().map(|word| word.to_owned().into()).collect()
    }

    #[test]
    fn suggestions_depend_on_the_text_before_them() {
        let suggested = |line, prefix| match suggest(&words(line), prefix) {
            Suggestion::Words(words) => words.join(" "),
            Suggestion::Key => "KEY".into(),
        };
        for (line, prefix, next) in [
            ("", "le", "lease"),
            ("-w json", "mem", "member"),
            ("lease", "re", "revoke"),
            ("get", "a", "KEY"),
            ("get a", "", "KEY"),
            ("get a b", "", ""),
            ("put a", "", ""),
            ("get a", "--pre", "--prefix"),
            ("get --rev 3 -w", "j", "json"),
            ("get --rev", "", ""),
            ("watch", "--inter", "--interactive"),
            ("help", "sn", "snapshot"),
            ("nonsense", "", ""),
        ] {
            assert_eq!(suggested(line, prefix), next, "{line} {prefix}");
        }
    }

    #[test]
    fn some_commands_run_until_interrupted() {
        for line in ["watch a", "lock l", "elect e me", "lease keep-alive 1"] {
            assert!(runs_until_interrupted(&words(line)), "{line}");
        }
        for line in ["watch -i", "watch --help", "lease keep-alive 1 --once", "get a", "foo", ""] {
            assert!(!runs_until_interrupted(&words(line)), "{line}");
        }
    }
}
