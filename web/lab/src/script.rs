//! Scripts, which contain all actions on a simulated cluster as text. Shared URLs and lessons use
//! them.
//!
//! ```text
//!  seed 7; members 5; 1200 crash 1; 2500 put 2 a=1; at 4000
//!  ────────────────── ─┬──  ──┬───                  ────┬──
//!  default: 1 and 3    time in virtual ms; action        the moment to show
//!
//!  title WORDS …                                 a title for that moment
//!  crash M …   start M …   freeze M   thaw M
//!  cut A B   slow A B   lossy A B   mend A B     faults of a link, in both directions
//!  isolate M                                     cuts all links of a member, and changes no other
//!  part A B …                                    cuts these members off, and mends other links
//!  heal                                          repairs all links
//!  clock M PERCENT   disk M MS                   the speed of a clock, the duration of a sync
//!  put M KEY=VALUE   del M KEY   get M KEY       requests of a client to a member
//!  read M KEY                                    a serializable read
//!  break RULE        break nothing               see [`Rule`]
//! ```
//!
//! In a URL, `+` stands for a space, and other characters are percent-encoded.

use std::fmt;
use std::fmt::Write as _;

/// The maximum number of inputs (timed actions) in a script.
const INPUTS_MAX: usize = 1000;

/// The longest key or value, in bytes. It has to fit in a URL, and below a member in the diagram.
const WORD_MAX: usize = 64;

/// The longest title, in characters.
pub(crate) const TITLE_CHARS: usize = 80;

/// The number of a member, which is also its name.
pub type MemberId = u8;

/// The input of a simulation, which determines everything that happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The seed of all random numbers.
    pub seed: u64,
    /// The number of members: 1 to 5.
    pub members: MemberId,
    /// The actions on the cluster, by time.
    pub inputs: Vec<Input>,
    /// The moment to show.
    pub at: u64,
    /// The title of that moment, chosen by the person who shares the URL.
    pub title: String,
}

/// An action with its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// The time in virtual milliseconds.
    pub at: u64,
    /// The action.
    pub action: Action,
}

/// An action on a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The power of these members fails. Their disks keep synced data.
    Crash(Vec<MemberId>),
    /// These members start from their disks.
    Start(Vec<MemberId>),
    /// The member is suspended while time passes.
    Freeze(MemberId),
    /// The member continues.
    Thaw(MemberId),
    /// Changes the link between two members, in both directions.
    Link(MemberId, MemberId, LinkCondition),
    /// All links of this member are cut.
    Isolate(MemberId),
    /// These members can reach each other, but no others.
    Part(Vec<MemberId>),
    /// All links work again.
    Heal,
    /// The clock of a member runs at this percentage of the others' speed.
    Clock(MemberId, u64),
    /// The disk of a member takes this many milliseconds to sync.
    Disk(MemberId, u64),
    /// A client sends a request to a member.
    Request(MemberId, Operation),
    /// From now on all members break this rule; `None` restores all rules.
    Break(Option<Rule>),
}

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets a key.
    Put(String, String),
    /// Removes a key.
    Delete(String),
    /// Reads a key. `true` makes the read serializable.
    Get(String, bool),
}

/// The state of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkCondition {
    /// Every message arrives in time.
    Good,
    /// Every message is late.
    Slow,
    /// A third of all messages are lost.
    Lossy,
    /// No message arrives.
    Cut,
}

/// A durability rule that raft relies on, and that members can be made to break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// `sync`: data counts as durable before the disk has synced it.
    Sync,
    /// `vote`: a member forgets its vote when it restarts.
    Vote,
    /// `entry`: a member forgets the last entry of its log when it restarts.
    Entry,
    /// `disk`: disks report a sync that they have not done.
    Disk,
}

const RULES: [(Rule, &str); 4] =
    [(Rule::Sync, "sync"), (Rule::Vote, "vote"), (Rule::Entry, "entry"), (Rule::Disk, "disk")];

const LINK_CONDITIONS: [(LinkCondition, &str); 4] = [
    (LinkCondition::Good, "mend"),
    (LinkCondition::Slow, "slow"),
    (LinkCondition::Lossy, "lossy"),
    (LinkCondition::Cut, "cut"),
];

impl Default for Script {
    fn default() -> Self {
        Self { seed: 1, members: 3, inputs: Vec::new(), at: 0, title: String::new() }
    }
}

type Result<T> = std::result::Result<T, String>;

impl Script {
    /// Parses a script.
    ///
    /// # Errors
    /// Fails with a message for the user if the text is not a valid script.
    pub fn parse(text: &str) -> Result<Self> {
        let mut script = Self::default();
        let lines = text.split([';', '\n']).map(str::trim).filter(|line| !line.is_empty());
        for line in lines {
            let mut words = words(line);
            let first = words.next().unwrap_or_default();
            match first {
                "seed" => script.seed = number(words.next(), "a seed")?,
                "members" => script.members = members(words.next())?,
                "at" => script.at = number(words.next(), "a time in ms")?,
                "title" => {
                    let title = words.by_ref().map(unescaped).collect::<Result<Vec<_>>>()?;
                    script.title = title.join(" ").chars().take(TITLE_CHARS).collect();
                }
                _ => {
                    let at = number(Some(first), "a time in ms")?;
                    script.add(Input { at, action: Action::read(words)? })?;
                    continue;
                }
            }
            if let Some(word) = words.next() {
                return Err(format!("Unexpected “{word}” in “{line}”."));
            }
        }
        let inputs = script.inputs.clone();
        inputs.iter().try_for_each(|input| script.check(&input.action))?;
        Ok(script)
    }

    /// Parses an action without its time.
    ///
    /// # Errors
    /// Fails if there is no such action or no such member.
    pub fn parse_action(&self, text: &str) -> Result<Action> {
        let action = Action::read(words(text))?;
        self.check(&action)?;
        Ok(action)
    }

    /// Adds an input, and removes all later ones.
    ///
    /// # Errors
    /// Fails if the script has too many inputs.
    pub fn add(&mut self, input: Input) -> Result<()> {
        self.inputs.retain(|known| known.at <= input.at);
        if self.inputs.len() >= INPUTS_MAX {
            return Err(format!("A simulation can have at most {INPUTS_MAX} actions."));
        }
        self.inputs.push(input);
        Ok(())
    }

    /// The name of the rule that is broken at a moment.
    #[must_use]
    pub fn broken_rule(&self, at: u64) -> Option<&'static str> {
        let last = self.inputs.iter().rev().find_map(|input| match input.action {
            Action::Break(rule) if input.at <= at => Some(rule),
            _ => None,
        });
        last.flatten().map(|rule| name_of(&RULES, rule))
    }

    fn check(&self, action: &Action) -> Result<()> {
        let numbers = match action {
            Action::Freeze(m) | Action::Thaw(m) | Action::Isolate(m) => vec![*m],
            Action::Clock(m, _) | Action::Disk(m, _) | Action::Request(m, _) => vec![*m],
            Action::Link(a, b, _) if a == b => {
                return Err("A link needs two members.".into());
            }
            Action::Link(a, b, _) => vec![*a, *b],
            Action::Crash(all) | Action::Start(all) | Action::Part(all) => all.clone(),
            Action::Heal | Action::Break(_) => Vec::new(),
        };
        match numbers.into_iter().find(|m| !(1..=self.members).contains(m)) {
            Some(m) => Err(format!("There is no member {m}: they are 1 to {}.", self.members)),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Script {
    /// Writes the script in the form for URLs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let defaults = Self::default();
        if self.seed != defaults.seed {
            write!(f, "seed+{};", self.seed)?;
        }
        if self.members != defaults.members {
            write!(f, "members+{};", self.members)?;
        }
        for Input { at, action } in &self.inputs {
            write!(f, "{at}+{action};")?;
        }
        if !self.title.is_empty() {
            let words: Vec<_> = self.title.split_whitespace().map(escaped).collect();
            write!(f, "title+{};", words.join("+"))?;
        }
        write!(f, "at+{}", self.at)
    }
}

impl Action {
    fn read<'a>(mut words: impl Iterator<Item = &'a str>) -> Result<Self> {
        let verb = words.next().ok_or("The time must be followed by an action.")?;
        let action = match verb {
            "crash" => Self::Crash(members_in(&mut words)?),
            "start" => Self::Start(members_in(&mut words)?),
            "freeze" => Self::Freeze(member(words.next())?),
            "thaw" => Self::Thaw(member(words.next())?),
            "heal" => Self::Heal,
            "isolate" => Self::Isolate(member(words.next())?),
            "part" => Self::Part(members_in(&mut words)?),
            "clock" => {
                let member = member(words.next())?;
                let percent = number(words.next(), "a speed in percent")?;
                Self::Clock(member, u64::clamp(percent, 10, 1000))
            }
            "disk" => {
                let member = member(words.next())?;
                Self::Disk(member, number::<u64>(words.next(), "a time in ms")?.min(60_000))
            }
            "put" => {
                let member = member(words.next())?;
                let (key, value) = words
                    .next()
                    .and_then(|word| word.split_once('='))
                    .ok_or("A put needs a key and a value, as in “put 1 a=1”.")?;
                Self::Request(member, Operation::Put(word(key)?, word(value)?))
            }
            "del" => Self::Request(member(words.next())?, Operation::Delete(key(words.next())?)),
            "get" | "read" => {
                let member = member(words.next())?;
                Self::Request(member, Operation::Get(key(words.next())?, verb == "read"))
            }
            "break" => match words.next() {
                None | Some("nothing") => Self::Break(None),
                Some(word) => {
                    let rule = RULES.iter().find(|(_, name)| *name == word);
                    let (rule, _) = rule.ok_or_else(|| format!("There is no rule “{word}”."))?;
                    Self::Break(Some(*rule))
                }
            },
            verb => {
                let condition = LINK_CONDITIONS.iter().find(|(_, name)| *name == verb);
                let (condition, _) =
                    condition.ok_or_else(|| format!("There is no action “{verb}”."))?;
                Self::Link(member(words.next())?, member(words.next())?, *condition)
            }
        };
        match words.next() {
            Some(word) => Err(format!("“{word}” is one word too many for “{verb}”.")),
            None => Ok(action),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(all) => write_all(f, "crash", all),
            Self::Start(all) => write_all(f, "start", all),
            Self::Freeze(m) => write!(f, "freeze+{m}"),
            Self::Thaw(m) => write!(f, "thaw+{m}"),
            Self::Link(a, b, condition) => {
                write!(f, "{}+{a}+{b}", name_of(&LINK_CONDITIONS, *condition))
            }
            Self::Isolate(m) => write!(f, "isolate+{m}"),
            Self::Part(side) => write_all(f, "part", side),
            Self::Heal => f.write_str("heal"),
            Self::Clock(m, percent) => write!(f, "clock+{m}+{percent}"),
            Self::Disk(m, ms) => write!(f, "disk+{m}+{ms}"),
            Self::Request(m, Operation::Put(key, value)) => {
                write!(f, "put+{m}+{}={}", escaped(key), escaped(value))
            }
            Self::Request(m, Operation::Delete(key)) => write!(f, "del+{m}+{}", escaped(key)),
            Self::Request(m, Operation::Get(key, false)) => write!(f, "get+{m}+{}", escaped(key)),
            Self::Request(m, Operation::Get(key, true)) => write!(f, "read+{m}+{}", escaped(key)),
            Self::Break(None) => f.write_str("break+nothing"),
            Self::Break(Some(rule)) => write!(f, "break+{}", name_of(&RULES, *rule)),
        }
    }
}

fn write_all(f: &mut fmt::Formatter<'_>, verb: &str, members: &[MemberId]) -> fmt::Result {
    f.write_str(verb)?;
    members.iter().try_for_each(|member| write!(f, "+{member}"))
}

fn name_of<T: PartialEq>(names: &[(T, &'static str)], wanted: T) -> &'static str {
    names.iter().find(|(known, _)| *known == wanted).map_or("", |(_, name)| name)
}

fn number<T: std::str::FromStr>(word: Option<&str>, expected: &str) -> Result<T> {
    let word = word.unwrap_or_default();
    word.parse().map_err(|_| format!("“{word}” is not {expected}."))
}

fn members(word: Option<&str>) -> Result<MemberId> {
    match number(word, "a number of members")? {
        count @ 1..=5 => Ok(count),
        count => Err(format!("A cluster here has 1 to 5 members, not {count}.")),
    }
}

/// Parses the numbers of one or more members.
fn members_in<'a>(words: &mut impl Iterator<Item = &'a str>) -> Result<Vec<MemberId>> {
    let first = member(words.next())?;
    std::iter::once(Ok(first)).chain(words.map(|word| member(Some(word)))).collect()
}

fn member(word: Option<&str>) -> Result<MemberId> {
    number(word, "a member’s number")
}

fn key(text: Option<&str>) -> Result<String> {
    match word(text.unwrap_or_default())? {
        key if key.is_empty() => Err("The key is missing.".into()),
        key => Ok(key),
    }
}

fn word(text: &str) -> Result<String> {
    match unescaped(text)? {
        word if word.len() <= WORD_MAX => Ok(word),
        _ => Err(format!("Keys and values here have at most {WORD_MAX} characters.")),
    }
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split([' ', '+', '\t']).filter(|word| !word.is_empty())
}

/// Decodes each `%XX` of a word.
fn unescaped(word: &str) -> Result<String> {
    let mut bytes = Vec::with_capacity(word.len());
    let mut rest = word.as_bytes();
    while let [first, tail @ ..] = rest {
        rest = tail;
        let code = match (first, tail) {
            (b'%', [high, low, after @ ..]) => {
                let digit = |byte: &u8| char::from(*byte).to_digit(16);
                digit(high).zip(digit(low)).map(|(high, low)| (high * 16 + low, after))
            }
            _ => None,
        };
        match code {
            Some((code, after)) => {
                bytes.push(code as u8);
                rest = after;
            }
            None => bytes.push(*first),
        }
    }
    String::from_utf8(bytes).map_err(|_| format!("“{word}” is not valid UTF-8."))
}

/// Percent-encodes all characters that have a meaning in a script or in a URL.
fn escaped(word: &str) -> String {
    let mut text = String::new();
    for byte in word.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_./:,".contains(&byte) {
            text.push(byte.into());
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_round_trips_through_a_link() {
        let script = Script { title: "Zwei Führer; 2 + 1 = 100 %".into(), ..Script::default() };
        assert_eq!(Script::parse(&script.to_string()).unwrap(), script);
        let long = "x".repeat(TITLE_CHARS + 1);
        assert_eq!(Script::parse(&format!("title {long}")).unwrap().title.len(), TITLE_CHARS);
    }

    #[test]
    fn a_script_round_trips_through_a_link() {
        let text = "seed 7; members 5; 10 crash 1; 10 part 1 2; 20 cut 1 3; 20 heal\n 30 start 1 \
        2; 40 freeze 2; 41 thaw 2; 50 clock 3 150; 51 disk 4 200; 60 put 2 a/b%20%3D=ü%2B=1; 70 \
        get 1 a; 71 read 1 a; 72 del 1 a; 80 break sync; 90 break nothing; \
        91 isolate 2; at 1500";
        let script = Script::parse(text).unwrap();
        assert_eq!((script.seed, script.members, script.at), (7, 5, 1500));
        assert_eq!(script.inputs.len(), 16);
        assert_eq!(
            script.inputs[9].action,
            Action::Request(2, Operation::Put("a/b =".into(), "ü+=1".into()))
        );
        let link = script.to_string();
        assert!(link.is_ascii() && !link.contains([' ', '"', '<', '#']), "{link}");
        assert_eq!(Script::parse(&link), Ok(script));
    }

    #[test]
    fn invalid_scripts_are_refused() {
        let invalid = [
            ("members 6", "1 to 5"),
            ("10 crash 4", "no member 4"),
            ("10 melt 1", "melt"),
            ("crash 1", "not a time"),
            ("10 put 1 a", "put 1 a=1"),
            ("10 cut 1 1", "two members"),
            ("10 freeze 1 2", "too many"),
            ("10 get 1", "key is missing"),
            ("10 break all", "no rule"),
        ];
        for (text, expected) in invalid {
            let error = Script::parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
        let long = format!("10 put 1 a={}", "x".repeat(WORD_MAX));
        assert!(Script::parse(&long).is_ok() && Script::parse(&(long + "x")).is_err());
    }

    #[test]
    fn a_rule_is_broken_only_between_its_actions() {
        let script = Script::parse("80 break sync; 90 break nothing").unwrap();
        let rules = [79, 80, 90].map(|at| script.broken_rule(at));
        assert_eq!(rules, [None, Some("sync"), None]);
    }

    #[test]
    fn an_earlier_action_replaces_the_later_ones() {
        let mut script = Script::parse("10 crash 1; 30 start 1; 30 heal").unwrap();
        script.add(Input { at: 20, action: Action::Heal }).unwrap();
        assert_eq!(script.to_string(), "10+crash+1;20+heal;at+0");
    }
}
