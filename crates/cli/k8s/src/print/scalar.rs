//! Chooses how a string is written in YAML. kubectl reads YAML 1.1, in which `on` and `010` are no
//! strings; the libraries for Rust write 1.2, and would not quote them.

/// The words that mean something else than a string.
const RESERVED: &str = "y Y yes Yes YES n N no No NO true True TRUE false False FALSE on On ON off \
    Off OFF ~ null Null NULL .nan .NaN .NAN .inf .Inf .INF +.inf +.Inf +.INF -.inf -.Inf -.INF <<";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    Plain,
    SingleQuoted,
    DoubleQuoted,
    Literal,
}

impl Style {
    pub(super) fn of(text: &str) -> Self {
        if text.contains(|letter| letter != '\n' && needs_escape(letter)) || text.contains(" \n") {
            Self::DoubleQuoted
        } else if text.contains('\n') {
            if text.ends_with(' ') { Self::DoubleQuoted } else { Self::Literal }
        } else if is_no_string(text) {
            Self::DoubleQuoted
        } else if has_indicator(text) {
            Self::SingleQuoted
        } else {
            Self::Plain
        }
    }
}

pub(super) fn needs_escape(letter: char) -> bool {
    matches!(letter, '\u{2028}' | '\u{2029}' | '\u{feff}')
        || !matches!(letter, ' '..='~' | '\u{a0}'..='\u{fffd}')
}

pub(super) fn escape(letter: char) -> String {
    const LETTERS: &str = "\0\x07\x08\t\n\x0b\x0c\r\x1b\"\\\u{85}\u{2028}\u{2029}";
    let mut short = LETTERS.chars().zip("0abtnvfre\"\\NLP".chars());
    match (short.find(|(own, _)| *own == letter), u32::from(letter)) {
        (Some((_, name)), _) => format!("\\{name}"),
        (None, code @ ..=0xff) => format!("\\x{code:02X}"),
        (None, code @ ..=0xffff) => format!("\\u{code:04X}"),
        (None, code) => format!("\\U{code:08X}"),
    }
}

/// Whether a parser would take a part of the text for syntax.
fn has_indicator(text: &str) -> bool {
    text.starts_with(|letter| " #,[]{}&*!|>'\"%@`".contains(letter))
        || ["---", "...", "- ", "? "].iter().any(|start| text.starts_with(start))
        || ["-", "?"].contains(&text)
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #")
}

fn is_no_string(text: &str) -> bool {
    let may_be_number =
        text.starts_with(|letter: char| letter.is_ascii_digit() || "+-.".contains(letter));
    text.is_empty()
        || RESERVED.split(' ').any(|word| word == text)
        || may_be_number && (is_number(&text.replace('_', "")) || is_time(text))
}

fn is_number(text: &str) -> bool {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    let is_in_base = |(prefix, base)| {
        digits.strip_prefix(prefix).is_some_and(|rest| i128::from_str_radix(rest, base).is_ok())
    };
    let is_sexagesimal = digits.split_once(':').is_some_and(|(first, rest)| {
        let (places, fraction) = rest.split_once('.').unwrap_or((rest, ""));
        let is_place = |place: &str| place.len() <= 2 && place.parse::<u8>().is_ok_and(|n| n < 60);
        is_digits(first) && places.split(':').all(is_place) && is_digits(&format!("0{fraction}"))
    });
    [("0x", 16), ("0o", 8), ("0b", 2)].into_iter().any(is_in_base)
        || is_sexagesimal
        || text.parse::<f64>().is_ok_and(f64::is_finite)
}

/// Whether the text is a date, with or without a time of day.
fn is_time(text: &str) -> bool {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "0:0:0"));
    let parts: Vec<&str> = date.split('-').collect();
    matches!(parts[..], [year, month, day] if year.len() == 4 && month.len() <= 2 && day.len() <= 2)
        && parts.into_iter().all(is_digits)
        && time.matches(':').count() >= 2
        && time.chars().all(|letter| letter.is_ascii_digit() || ":.,Z+-".contains(letter))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
