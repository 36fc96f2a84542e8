//! `grep`, for the patterns that people use on a manifest: plain texts, alternatives and dots.

use crate::options::Options;

/// The options, for [`Options::parse`].
pub(crate) const OPTIONS: &str = "icnvEFe:A:B:C:";

/// One alternative of a pattern. `None` stands for any character.
type Text = Vec<Option<char>>;

/// Searches the files that `read` returns. `None` if no line matches.
pub(crate) fn run(
    options: &Options<'_>,
    read: impl Fn(&str) -> Result<String, String>,
) -> Result<Option<String>, String> {
    let (mut patterns, mut paths): (Vec<_>, _) =
        (options.values('e').collect(), &*options.operands);
    if let ([], [pattern, rest @ ..]) = (&*patterns, paths) {
        (patterns, paths) = (vec![*pattern], rest);
    }
    if paths.is_empty() {
        return Err("write grep TEXT FILE".into());
    }
    let fold = |text: &str| if options.has('i') { text.to_lowercase() } else { text.into() };
    let mut texts = Vec::new();
    for pattern in patterns {
        texts.extend(alternatives(&fold(pattern), options)?);
    }
    let (mut output, mut is_found) = (String::new(), false);
    for path in paths {
        let content = read(path)?;
        let is_selected = |line: &str| contains(&fold(line), &texts) != options.has('v');
        let lines: Vec<_> = content.lines().map(|line| (line, is_selected(line))).collect();
        is_found |= lines.iter().any(|(_, is_selected)| *is_selected);
        output += &print(&lines, (paths.len() > 1).then_some(path), options)?;
    }
    Ok((is_found || options.has('c')).then_some(output))
}

fn alternatives(pattern: &str, options: &Options<'_>) -> Result<Vec<Text>, String> {
    let (mut all, mut text, mut letters) = (Vec::new(), Text::new(), pattern.chars());
    let is_extended = options.has('E');
    while let Some(letter) = letters.next() {
        let escaped = (letter == '\\' && !options.has('F')).then(|| letters.next());
        match (letter, escaped) {
            _ if options.has('F') => text.push(Some(letter)),
            ('|', _) if is_extended => all.push(std::mem::take(&mut text)),
            (_, Some(Some('|'))) if !is_extended => all.push(std::mem::take(&mut text)),
            (_, Some(Some(escaped @ ('.' | '-' | '/' | '\\')))) => text.push(Some(escaped)),
            ('.', _) => text.push(None),
            _ if "\\*^$[".contains(letter) || is_extended && "+?({".contains(letter) => {
                return Err("only plain texts are searched here, such as -E 'cert|key'".into());
            }
            _ => text.push(Some(letter)),
        }
    }
    all.push(text);
    Ok(all)
}

fn contains(line: &str, texts: &[Text]) -> bool {
    let line: Vec<char> = line.chars().collect();
    let is_same =
        |text: &Text, part: &[char]| text.iter().zip(part).all(|(a, b)| a.is_none_or(|a| a == *b));
    texts
        .iter()
        .any(|text| text.is_empty() || line.windows(text.len()).any(|part| is_same(text, part)))
}

/// Prints the selected lines of a file, with their context.
fn print(
    lines: &[(&str, bool)],
    path: Option<&str>,
    options: &Options<'_>,
) -> Result<String, String> {
    let is_selected = |line: &&(&str, bool)| line.1;
    let named = |mark| path.map(|path| format!("{path}{mark}")).unwrap_or_default();
    if options.has('c') {
        return Ok(format!("{}{}\n", named(':'), lines.iter().filter(is_selected).count()));
    }
    let context = |letter| match options.values(letter).last().or(options.values('C').last()) {
        Some(count) => {
            count.parse::<usize>().map_err(|_| format!("{count} is not a number of lines"))
        }
        None => Ok(0),
    };
    let (before, after) = (context('B')?, context('A')?);
    let (mut output, mut last) = (String::new(), None);
    for (index, (line, is_match)) in lines.iter().enumerate() {
        let near =
            &lines[index.saturating_sub(after)..=index.saturating_add(before).min(lines.len() - 1)];
        if !near.iter().any(|line| is_selected(&line)) {
            continue;
        } else if last.replace(index).is_some_and(|last| last + 1 < index) && before.max(after) > 0
        {
            output += "--\n";
        }
        let mark = if *is_match { ':' } else { '-' };
        let number = if options.has('n') { format!("{}{mark}", index + 1) } else { String::new() };
        output += &format!("{}{number}{line}\n", named(mark));
    }
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grep(line: &str) -> Result<Option<String>, String> {
        let words = shlex::split(line).unwrap();
        run(&Options::parse(&words, OPTIONS)?, |_| Ok("a\n--cert=x\nb\nc\nd\nkey\n".into()))
    }

    #[test]
    fn options_work_as_in_grep() {
        for (line, output) in [
            ("-i CERT f", "--cert=x\n"),
            ("cert f -n", "2:--cert=x\n"),
            ("-A2 cert f", "--cert=x\nb\nc\n"),
            ("-nB 1 -E 'c.rt|key' f", "1-a\n2:--cert=x\n--\n5-d\n6:key\n"),
            (r"-cv 'cert\|key' f", "4\n"),
            ("-e --cert f g", "f:--cert=x\ng:--cert=x\n"),
            ("-- --cert f", "--cert=x\n"),
        ] {
            assert_eq!(grep(line), Ok(Some(output.into())), "{line}");
        }
        assert_eq!(
            [grep("CERT f"), grep("'cert|key' f"), grep("-F c.rt f")],
            [Ok(None), Ok(None), Ok(None)]
        );
    }

    #[test]
    fn what_is_not_done_is_refused() {
        for (line, cause) in
            [("-o a f", "-o is not known"), ("--cert f", "Write --"), ("'^a' f", "plain")]
        {
            assert!(grep(line).unwrap_err().contains(cause), "{line}");
        }
    }
}
