//! Parses a command line into a command, its flags and its arguments, by the rules of etcdctl.
//! Flags may be anywhere, and the name of a command may be abbreviated if this is unambiguous.

use std::collections::BTreeMap;
use std::time::Duration;

use api::Bytes;

use crate::go;

/// A command, or a group of commands.
#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    /// The positional arguments, as shown in the usage line.
    pub(crate) args_usage: &'static str,
    /// A one-line description.
    pub(crate) about: &'static str,
    /// The command's flags. Subcommands inherit them.
    pub(crate) flags: &'static [Flag],
    pub(crate) kind: CommandKind,
}

#[derive(Debug)]
pub(crate) enum CommandKind {
    /// A group of subcommands.
    Group(&'static [Command]),
    /// A command that runs this action.
    Leaf(crate::Action),
}

#[derive(Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    pub(crate) short: Option<char>,
    pub(crate) kind: Kind,
    /// The default value, as text.
    pub(crate) default: &'static str,
    pub(crate) about: &'static str,
}

/// The type of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A switch: `--flag` means true, and `--flag=false` means false.
    Bool,
    Int,
    Text,
    Duration,
    /// Comma-separated strings. Repeating the flag appends to the list.
    List,
}

impl Command {
    /// The subcommands; empty unless this is a group.
    pub(crate) fn commands(&self) -> &'static [Self] {
        match self.kind {
            CommandKind::Group(commands) => commands,
            CommandKind::Leaf(_) => &[],
        }
    }
}

/// A parsed command line.
#[derive(Clone, Debug)]
pub(crate) struct Input {
    /// The commands from the root down to the selected command.
    pub(crate) path: Vec<&'static Command>,
    /// The values of the given flags, by name.
    pub(crate) flag_values: BTreeMap<&'static str, String>,
    pub(crate) args: Vec<Bytes>,
    /// The number of arguments before `--`.
    pub(crate) before_dashes: Option<usize>,
}

/// An error in a command line, and the command whose usage to show.
#[derive(Debug)]
pub(crate) struct UsageError {
    pub(crate) message: String,
    pub(crate) path: Vec<&'static Command>,
}

impl Input {
    /// Parses a command line, whose `words` exclude the program's name.
    pub(crate) fn parse(root: &'static Command, words: &[Bytes]) -> Result<Self, UsageError> {
        let (path, words) = find(root, words)?;
        let mut input =
            Self { path, flag_values: BTreeMap::new(), args: Vec::new(), before_dashes: None };
        match input.parse_words(words) {
            Ok(()) => Ok(input),
            Err(message) => Err(UsageError { message, path: input.path }),
        }
    }

    /// The selected command.
    pub(crate) fn command(&self) -> &'static Command {
        self.path.last().expect("a path begins with the root")
    }

    fn parse_words(&mut self, words: Vec<Bytes>) -> Result<(), String> {
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            let text = String::from_utf8_lossy(&word);
            match text.strip_prefix('-') {
                Some("-") => {
                    self.before_dashes = Some(self.args.len());
                    self.args.extend(words);
                    return Ok(());
                }
                None | Some("") => self.args.push(word),
                Some(rest) => match rest.strip_prefix('-') {
                    Some(long) => self.long(long, &mut words)?,
                    None => self.short(rest, &mut words)?,
                },
            }
        }
        Ok(())
    }

    /// Parses `--name`, `--name=value` or `--name value`.
    fn long(&mut self, word: &str, rest: &mut impl Iterator<Item = Bytes>) -> Result<(), String> {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (word, None),
        };
        if name.is_empty() || name.starts_with('-') {
            return Err(format!("bad flag syntax: --{word}"));
        }
        let flag = self.flag(name).ok_or_else(|| format!("unknown flag: --{name}"))?;
        let value = match value {
            None if flag.kind == Kind::Bool => "true".into(),
            None => text(rest.next()).ok_or_else(|| format!("flag needs an argument: --{name}"))?,
            Some(value) => value,
        };
        self.set_flag(flag, value)
    }

    /// Parses `-n`, `-nvalue`, `-n=value`, `-n value`, or several such flags at once.
    fn short(
        &mut self,
        letters: &str,
        rest: &mut impl Iterator<Item = Bytes>,
    ) -> Result<(), String> {
        let mut remaining = letters.chars();
        while let Some(letter) = remaining.next() {
            let flag = flags(&self.path).find(|flag| flag.short == Some(letter));
            let flag =
                flag.ok_or_else(|| format!("unknown shorthand flag: {letter:?} in -{letters}"))?;
            let tail = remaining.as_str();
            let value = match tail.strip_prefix('=') {
                Some(value) => value.to_owned(),
                None if flag.kind == Kind::Bool => {
                    self.set_flag(flag, "true".into())?;
                    continue;
                }
                None if tail.is_empty() => text(rest.next())
                    .ok_or_else(|| format!("flag needs an argument: {letter:?} in -{letters}"))?,
                None => tail.to_owned(),
            };
            return self.set_flag(flag, value);
        }
        Ok(())
    }

    fn set_flag(&mut self, flag: &'static Flag, value: String) -> Result<(), String> {
        if let Err(why) = flag.kind.check(&value) {
            let short = flag.short.map(|letter| format!("-{letter}, ")).unwrap_or_default();
            let name = flag.name;
            return Err(format!("invalid argument {value:?} for \"{short}--{name}\" flag: {why}"));
        }
        let previous = self.flag_values.get(flag.name).filter(|_| flag.kind == Kind::List);
        let value = previous.map_or(value.clone(), |previous| format!("{previous},{value}"));
        self.flag_values.insert(flag.name, value);
        Ok(())
    }

    fn flag(&self, name: &str) -> Option<&'static Flag> {
        flags(&self.path).find(|flag| flag.name == name)
    }

    /// Sets a flag, unless it has a value. As in etcdctl, an invalid value is ignored.
    pub(crate) fn set_if_unset(&mut self, name: &str, value: &str) {
        let flag = self.flag(name).filter(|flag| !self.flag_values.contains_key(flag.name));
        if let Some(flag) = flag {
            let _ = self.set_flag(flag, value.to_owned());
        }
    }

    /// Whether the command line has this flag.
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.flag_values.contains_key(name)
    }

    /// The value of a flag, or its default.
    pub(crate) fn text(&self, name: &str) -> &str {
        let default = || self.flag(name).map(|flag| flag.default).unwrap_or_default();
        self.flag_values.get(name).map_or_else(default, String::as_str)
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        go::boolean(self.text(name)).unwrap_or_default()
    }

    pub(crate) fn number(&self, name: &str) -> i64 {
        go::integer(self.text(name), 0).unwrap_or_default()
    }

    pub(crate) fn duration(&self, name: &str) -> Duration {
        go::duration(self.text(name)).unwrap_or_default()
    }

    /// Splits a flag's value at commas, ignoring surrounding spaces and empty items.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let items = self.text(name).split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }
}

impl Kind {
    fn check(self, value: &str) -> Result<(), String> {
        match self {
            Self::Bool => go::boolean(value).map(drop),
            Self::Int => go::integer(value, 0).map(drop),
            Self::Duration => go::duration(value).map(drop),
            Self::Text | Self::List => Ok(()),
        }
    }
}

/// All flags that the last command in `path` accepts: first its own, then the inherited ones.
pub(crate) fn flags(path: &[&'static Command]) -> impl Iterator<Item = &'static Flag> {
    path.iter().rev().flat_map(|command| command.flags)
}

fn text(word: Option<Bytes>) -> Option<String> {
    word.map(|word| String::from_utf8_lossy(&word).into_owned())
}

/// Finds the command that `words` select. Returns the commands from the root down to it, and the
/// remaining words (flags and arguments).
pub(crate) fn find(
    root: &'static Command,
    words: &[Bytes],
) -> Result<(Vec<&'static Command>, Vec<Bytes>), UsageError> {
    let (mut path, mut rest) = (vec![root], Vec::new());
    let mut words = words.iter().cloned();
    while let Some(word) = words.next() {
        let text = String::from_utf8_lossy(&word).into_owned();
        if text.starts_with('-') && text.len() > 1 {
            let takes_value = consumes_next_word(&path, &text);
            rest.push(word);
            if text == "--" {
                break;
            }
            rest.extend(takes_value.then(|| words.next()).flatten());
            continue;
        }
        let commands = path.last().expect("the root").commands();
        match match_command(commands, &text) {
            Some(command) => path.push(command),
            None if path.len() == 1 => {
                return Err(UsageError { message: unknown_command(root, &text), path });
            }
            None => {
                rest.push(word);
                break;
            }
        }
    }
    rest.extend(words);
    Ok((path, rest))
}

/// Whether the next word is the value of this flag.
pub(crate) fn consumes_next_word(path: &[&'static Command], word: &str) -> bool {
    let is_switch = |flag: &Flag| flag.kind == Kind::Bool;
    match word.strip_prefix("--") {
        Some("") => false,
        Some(long) => {
            let switch = flags(path).find(|flag| flag.name == long).is_some_and(is_switch);
            !long.contains('=') && !switch
        }
        None => {
            let letter = word.chars().nth(1);
            let switch = flags(path).find(|flag| flag.short == letter).is_some_and(is_switch);
            word.len() == 2 && !switch
        }
    }
}

/// Finds a command by its name, or by an unambiguous prefix of it.
fn match_command(commands: &'static [Command], name: &str) -> Option<&'static Command> {
    let exact = commands.iter().find(|command| command.name == name);
    exact.or_else(|| {
        let mut similar = commands.iter().filter(|command| command.name.starts_with(name));
        similar.next().filter(|_| similar.next().is_none() && !name.is_empty())
    })
}

fn unknown_command(root: &'static Command, name: &str) -> String {
    let mut message =
        format!("unknown command {} for {:?}", go::quoted(name.as_bytes()), root.name);
    let mut similar: Vec<&str> = root.commands().iter().map(|command| command.name).collect();
    similar.sort_unstable();
    let name = name.to_lowercase();
    similar.retain(|other| strsim::levenshtein(&name, other) <= 2 || other.starts_with(&name));
    if !similar.is_empty() {
        message += "\n\nDid you mean this?\n";
        similar.iter().for_each(|name| message += &format!("\t{name}\n"));
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::ROOT;

    fn parse(line: &str) -> Result<Input, String> {
        let words: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
        Input::parse(&ROOT, &words).map_err(|error| error.message)
    }

    #[test]
    fn a_misspelt_command_gets_suggestions_in_any_case() {
        assert!(unknown_command(&ROOT, "MEMBRE").ends_with("Did you mean this?\n\tmember\n"));
        assert!(!unknown_command(&ROOT, "mxxxer").contains("Did you mean"));
    }

    #[test]
    fn long_and_short_flags_are_accepted_in_any_position() {
        let input = parse("-w=json get --rev 3 a --limit=0x10 --prefix -- -b").unwrap();
        assert_eq!(input.command().name, "get");
        assert_eq!((input.number("rev"), input.number("limit")), (3, 16));
        assert!(input.is_on("prefix") && !input.is_on("keys-only"));
        assert_eq!(input.text("write-out"), "json");
        assert_eq!(input.args, ["a", "-b"]);
        assert_eq!(input.before_dashes, Some(1));
    }

    #[test]
    fn lists_may_have_spaces_and_a_trailing_comma() {
        let words = ["get", "a", "--endpoints", "h:1, h:2 ,", "--endpoints", "h:3,"];
        let input = Input::parse(&ROOT, &words.map(Bytes::from)).unwrap();
        assert_eq!(input.list("endpoints"), ["h:1", "h:2", "h:3"]);
        assert!(parse("get a --endpoints=,").unwrap().list("endpoints").is_empty());
    }

    #[test]
    fn a_command_may_be_abbreviated_if_unambiguous() {
        assert_eq!(parse("lea gr 10").unwrap().command().name, "grant");
        let error = parse("comp 1").unwrap_err();
        assert!(error.contains("\tcompaction\n\tcompletion\n"), "{error}");
    }

    #[test]
    fn invalid_command_lines_get_etcdctls_errors() {
        for (line, message) in [
            ("get --foo", "unknown flag: --foo"),
            ("get a -w", "flag needs an argument: 'w' in -w"),
            ("get a -x", "unknown shorthand flag: 'x' in -x"),
            ("get a --rev", "flag needs an argument: --rev"),
            (
                "get a --rev x",
                "invalid argument \"x\" for \"--rev\" flag: strconv.ParseInt: parsing \"x\": \
                 invalid syntax",
            ),
        ] {
            assert_eq!(parse(line).unwrap_err(), message);
        }
    }
}
