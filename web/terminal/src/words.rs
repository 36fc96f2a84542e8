//! Splits a line into words as a shell does: with quotes, backslashes, variables and a comment.

use std::iter::Peekable;
use std::str::Chars;

use crate::files::HOME;

/// The value of a variable, if it is set.
pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Splits a line. What only a shell can do is refused, and so is a variable that is not set, which
/// a shell would drop in silence.
pub(crate) fn split(line: &str, lookup: Lookup<'_>) -> Result<Vec<String>, String> {
    let (mut letters, mut words) = (line.chars().peekable(), Vec::<String>::new());
    let mut word = None::<String>;
    // The letters of the word that are not quoted.
    let mut bare = String::new();
    while let Some(letter) = letters.next() {
        if letter.is_ascii_whitespace() {
            bare.clear();
        }
        bare.push(letter);
        let is_assigned = word.as_deref().and_then(assignment).is_some();
        // An assignment at the start of a line sees those before it.
        let lookup = |name: &str| {
            let earlier: Option<Vec<_>> = words.iter().map(|word| assignment(word)).collect();
            let mut earlier = earlier.filter(|_| is_assigned).into_iter().flatten();
            let own = earlier.rfind(|(other, _)| *other == name);
            own.map(|(_, value)| value.to_owned()).or_else(|| lookup(name))
        };
        match letter {
            '}' if is_brace_expansion(&bare) => return Err(no_shell('{')),
            '$' if letters.next_if_eq(&'\'').is_some() => {
                *word.get_or_insert_default() += &escaped(&mut letters)?;
            }
            '$' if letters.peek() == Some(&'"') => {
                return Err("$\"…\" is not understood here".into());
            }
            '~' if word.is_none() && letters.peek().is_none_or(|next| "/ ".contains(*next)) => {
                word = Some(HOME.into());
            }
            ' ' | '\t' | '\n' | '\r' => words.extend(word.take()),
            '#' if word.is_none() => break,
            '\\' => word.get_or_insert_default().extend(letters.next()),
            '\'' | '"' => quoted(letter, &mut letters, word.get_or_insert_default(), &lookup)?,
            '$' => {
                let value = variable(&mut letters, &lookup)?;
                // The value of an assignment stays one word.
                for letter in value.chars() {
                    match letter.is_ascii_whitespace() && !is_assigned {
                        true => words.extend(word.take()),
                        false => word.get_or_insert_default().push(letter),
                    }
                }
            }
            '&' if letters.peek() == Some(&'>') => return Err(no_shell('>')),
            '|' if letters.clone().any(|later| later == '>') => return Err(no_shell('>')),
            '|' | '&' | ';' | '<' | '>' | '`' => return Err(no_shell(letter)),
            letter => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    Ok(words)
}

/// Splits an assignment into name and value.
pub(crate) fn assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| is_name(name))
}

/// Whether a variable can have this name.
pub(crate) fn is_name(word: &str) -> bool {
    word.starts_with(begins_name) && word.chars().all(is_in_name)
}

/// Whether a shell would make several words of one with these unquoted letters.
fn is_brace_expansion(bare: &str) -> bool {
    bare.split_once('{').is_some_and(|(_, inside)| inside.contains(',') || inside.contains(".."))
}

fn begins_name(letter: char) -> bool {
    letter.is_ascii_alphabetic() || letter == '_'
}

fn is_in_name(letter: char) -> bool {
    begins_name(letter) || letter.is_ascii_digit()
}

/// Reads up to the closing `quote`.
fn quoted(
    quote: char,
    letters: &mut Peekable<Chars<'_>>,
    word: &mut String,
    lookup: Lookup<'_>,
) -> Result<(), String> {
    loop {
        match letters.next().ok_or("a quote is not closed")? {
            letter if letter == quote => return Ok(()),
            letter if quote == '\'' => word.push(letter),
            '\\' => word.push(letters.next_if(|next| "\"\\$`".contains(*next)).unwrap_or('\\')),
            '$' => *word += &variable(letters, lookup)?,
            '`' => return Err(no_shell('`')),
            letter => word.push(letter),
        }
    }
}

/// Reads the rest of `$'…'`, in which a backslash begins an escape.
fn escaped(letters: &mut Peekable<Chars<'_>>) -> Result<String, String> {
    let mut bytes = Vec::new();
    let mut next = || letters.next().ok_or("a quote is not closed");
    loop {
        let letter = match next()? {
            '\'' => break,
            '\\' => match next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                letter @ ('\\' | '\'' | '"') => letter,
                'x' => {
                    let digits = next()?.to_digit(16).zip(next()?.to_digit(16));
                    let (high, low) = digits.ok_or("\\x needs two hexadecimal digits here")?;
                    bytes.push((high << 4 | low) as u8);
                    continue;
                }
                other => return Err(format!("the escape \\{other} is not understood here")),
            },
            letter => letter,
        };
        bytes.extend(letter.encode_utf8(&mut [0; 4]).bytes());
    }
    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    text.ok_or_else(|| "an argument must be text here: write other bytes with txn".into())
}

/// Reads what follows a dollar sign, and returns the text that both stand for.
fn variable(letters: &mut Peekable<Chars<'_>>, lookup: Lookup<'_>) -> Result<String, String> {
    let has_braces = letters.next_if_eq(&'{').is_some();
    match letters.peek() {
        Some('(') => return Err(no_shell('(')),
        Some(first) if begins_name(*first) => {}
        _ if has_braces => return Err("only ${NAME} is expanded here".into()),
        Some(special) if special.is_ascii_digit() || "$?!#*@-".contains(*special) => {
            return Err(format!("a shell expands ${special}. As text, it needs single quotes"));
        }
        _ => return Ok("$".into()),
    }
    let name: String = std::iter::from_fn(|| letters.next_if(|next| is_in_name(*next))).collect();
    if has_braces && letters.next() != Some('}') {
        return Err("only ${NAME} is expanded here".into());
    }
    lookup(&name).ok_or_else(|| {
        format!("the variable {name} is not set: export it, or put the text in single quotes")
    })
}

fn no_shell(operator: char) -> String {
    let advice = match operator {
        '|' => "there are no pipes: write grep TEXT FILE, or run the first command alone",
        '>' => {
            "output is redirected only in a cluster in this browser: end the line with ` > FILE` \
             or ` >> FILE`, with a space before it. For errors, only ` 2>&1` works"
        }
        '<' => {
            "no input is redirected: type a command's input after it, and give a <placeholder> \
             its value"
        }
        '{' => "braces are not expanded",
        '`' | '(' => "the output of a command cannot be inserted: run it, and paste the result",
        _ => "enter one command at a time",
    };
    format!("`{operator}` needs a shell, and {advice}. As text, it needs single quotes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Result<Vec<String>, String> {
        split(line, &|name| (name == "FLAGS").then(|| "-a  -b".into()))
    }

    #[test]
    fn quotes_and_variables_work_as_in_a_shell() {
        assert_eq!(
            words(r#"a\ b 'c "$d' "e\"\n" '' x#y # z"#).unwrap(),
            ["a b", "c \"$d", "e\"\\n", "", "x#y"]
        );
        assert_eq!(
            words(r#"$FLAGS "${FLAGS}" A=$FLAGS $ a~"#).unwrap(),
            ["-a", "-b", "-a  -b", "A=-a  -b", "$", "a~"]
        );
        assert_eq!(words(r"$'a\n\'b\\ \xc3\xa4'c").unwrap(), ["a\n'b\\ äc"]);
        assert_eq!(words("P=a K=$P/k ~/b").unwrap(), ["P=a", "K=a/k", &format!("{HOME}/b")]);
    }

    #[test]
    fn what_needs_a_shell_is_refused() {
        for (line, cause) in [
            ("get a|head", "no pipes"),
            ("get a >file", "redirected"),
            ("get a > f 2>&1", "` > FILE`"),
            ("get a | head >> f", "` > FILE`"),
            ("get a>f", "` > FILE`"),
            ("get a &> f", "` > FILE`"),
            ("lease revoke <ID>", "placeholder"),
            ("put a 1;get a", "one command at a time"),
            ("put a \"$(date)\"", "cannot be inserted"),
            ("put a pa$word", "the variable word is not set"),
            ("put 'a", "not closed"),
            ("put a{1..3} b", "braces"),
            (r#"put a {"x":1,"y":{"z":2}}"#, "braces"),
            ("put a \"$5\"", "a shell expands $5"),
            (r"put a $'b\a'", "not understood"),
            (r"put a $'\xff'", "must be text"),
            (r"put a $'b\x00'", "must be text"),
        ] {
            assert!(words(line).unwrap_err().contains(cause), "{line}");
        }
    }
}
