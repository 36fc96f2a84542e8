//! The names of guests, and the short forms in which the page shows the names of members.

use crate::shared::rules::bytes;

/// The most characters of a person's name that a guest's name keeps.
const PERSON_CHARS: usize = 32;

/// The number of hex digits that set a guest apart from namesakes.
const SUFFIX_CHARS: usize = 4;

/// The longest name that fits into a member of the drawing.
const BADGE_CHARS: usize = 5;

const NAMELESS: &str = "guest";

/// Whether a member's name may have this character. Names become parts of paths, lock names and
/// URLs, in which only some ASCII characters have a meaning.
pub fn is_allowed(c: char) -> bool {
    match c.is_ascii() {
        true => c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'),
        false => !c.is_whitespace() && !bytes::is_invisible(c),
    }
}

/// The name of a guest's member: what its user has entered, in any script, and a random suffix.
pub fn of_guest(entered: &str, suffix: &str) -> String {
    let letter = |c: char| if c == '\'' { Some('’') } else { Some(c).filter(|c| is_allowed(*c)) };
    let words = entered.split_whitespace().map(|word| word.chars().filter_map(letter).collect());
    let words: Vec<String> = words.filter(|word: &String| !word.is_empty()).collect();
    let name: String = words.join("_").chars().take(PERSON_CHARS).collect();
    format!("{}-{suffix:.SUFFIX_CHARS$}", if name.is_empty() { NAMELESS } else { &name })
}

/// A member's name for people: a guest's is as its user has entered it. The suffix stays if another
/// of `all` members has the same name.
pub fn label(name: &str, all: &[String]) -> String {
    let Some(own) = person(name) else { return name.into() };
    let has_namesake = all.iter().any(|other| other != name && person(other) == Some(own));
    let suffix = if has_namesake { &name[own.len()..] } else { "" };
    own.replace('_', " ") + suffix
}

/// Whether a name has the form that [`of_guest`] gives.
pub fn is_of_guest(name: &str) -> bool {
    without_suffix(name).is_some()
}

fn person(name: &str) -> Option<&str> {
    without_suffix(name).filter(|person| *person != NAMELESS)
}

fn without_suffix(name: &str) -> Option<&str> {
    let (person, suffix) = name.rsplit_once('-')?;
    let is_suffix = suffix.len() == SUFFIX_CHARS && suffix.bytes().all(|b| b.is_ascii_hexdigit());
    (is_suffix && !person.is_empty()).then_some(person)
}

/// The few characters that stand for a label within a member of the drawing: the number or letter
/// of a machine, or the initials of a person.
pub fn badge(label: &str) -> String {
    let words: Vec<&str> = label.split([' ', '-', '_', '.']).filter(|w| !w.is_empty()).collect();
    let start = |word: &str, count| word.chars().take(count).collect::<String>();
    let is_number = |word: &str| word.len() == 1 || word.bytes().any(|b| b.is_ascii_digit());
    match *words {
        _ if label.chars().count() <= BADGE_CHARS => label.into(),
        [_, .., last] if last.len() <= SUFFIX_CHARS && is_number(last) => last.into(),
        [first, .., last] => start(first, 1) + &start(last, 1),
        _ => match &label[label.trim_end_matches(|c: char| c.is_ascii_digit()).len()..] {
            number if (1..BADGE_CHARS).contains(&number.len()) => start(label, 1) + number,
            _ => start(label, 2),
        },
    }
}

/// Cuts a label to at most `max_chars` characters, in its middle: names differ at both ends.
pub fn shortened(label: &str, max_chars: usize) -> String {
    let count = label.chars().count();
    if count <= max_chars {
        return label.into();
    }
    let end = max_chars / 3;
    let start = label.chars().take(max_chars - end - 1);
    start.chain(['…']).chain(label.chars().skip(count - end)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_keep_their_names_in_any_script() {
        for name in ["José Müller", "李明", "लक्ष्मी", "Anne-Marie O’Neil", "ليلى"]
        {
            let member = of_guest(&format!(" {name} "), "11ad99");
            assert!(member.chars().all(is_allowed) && member.ends_with("-11ad"), "{member}");
            assert_eq!(label(&member, &[]), name);
        }
        assert_eq!(of_guest("a/b#c&\u{202e}d", "11ad"), "abcd-11ad");
        assert_eq!(label(&of_guest(" / ", "25cf"), &[]), "guest-25cf");
    }

    #[test]
    fn namesakes_keep_their_suffixes() {
        let all = ["Ada_L-0001", "Ada_L-0002", "Bo-0003"].map(String::from);
        assert_eq!(all.clone().map(|name| label(&name, &all)), ["Ada L-0001", "Ada L-0002", "Bo"]);
    }

    #[test]
    fn a_badge_has_what_tells_members_apart() {
        let labels = ["1", "etcd-a", "infra12", "guest-25cf", "José Müller", "李明", "Margaret"];
        assert_eq!(labels.map(badge), ["1", "a", "i12", "25cf", "JM", "李明", "Ma"]);
        assert_eq!(shortened("control-plane-12", 9), "contr…-12");
    }
}
