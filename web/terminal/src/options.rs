//! Parses the options of the utilities as getopt does. One that a utility does not have is an
//! error.

/// The options and the operands of a command.
#[derive(Debug, Default)]
pub(crate) struct Options<'a> {
    /// Each option's letter, with its argument or an empty text.
    given: Vec<(char, &'a str)>,
    pub(crate) operands: Vec<&'a str>,
}

impl<'a> Options<'a> {
    /// Parses the words after a utility's name. In `known`, a colon follows each letter that takes
    /// an argument.
    pub(crate) fn parse(words: &'a [String], known: &str) -> Result<Self, String> {
        let (mut options, mut words) = (Self::default(), words.iter().map(String::as_str));
        while let Some(word) = words.next() {
            let Some(mut letters) = word.strip_prefix('-').filter(|rest| !rest.is_empty()) else {
                options.operands.push(word);
                continue;
            };
            if word == "--" {
                options.operands.extend(words.by_ref());
                break;
            }
            while let Some(letter) = letters.chars().next() {
                letters = &letters[letter.len_utf8()..];
                let at = known.find(letter).filter(|_| letter != ':');
                let at = at.ok_or_else(|| unknown(word, letter, known))?;
                let argument = match known[at + 1..].starts_with(':') {
                    true if letters.is_empty() => {
                        words.next().ok_or(format!("-{letter} needs a value"))?
                    }
                    true => std::mem::take(&mut letters),
                    false => "",
                };
                options.given.push((letter, argument));
            }
        }
        Ok(options)
    }

    pub(crate) fn has(&self, letter: char) -> bool {
        self.values(letter).next().is_some()
    }

    pub(crate) fn values(&self, letter: char) -> impl Iterator<Item = &'a str> {
        self.given.iter().filter(move |(given, _)| *given == letter).map(|(_, value)| *value)
    }
}

fn unknown(word: &str, letter: char, known: &str) -> String {
    let name = if letter == '-' { word.into() } else { format!("-{letter}") };
    let known: Vec<_> = known.chars().filter(|c| *c != ':').map(|c| format!("-{c}")).collect();
    match known.join(" ") {
        known if known.is_empty() => format!("{name} is not known here: leave it out"),
        known => format!(
            "{name} is not known here, only {known}. Write -- before a text that begins with a dash"
        ),
    }
}
