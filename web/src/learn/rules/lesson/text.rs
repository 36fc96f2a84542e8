//! The markup in a paragraph: `` `code` ``, `**strong**`, and `[word]` or `[words](word)` for terms
//! in the glossary.

/// A part of a paragraph.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Run {
    /// Plain text.
    Plain(String),
    /// Code.
    Code(String),
    /// Emphasized text.
    Strong(String),
    /// A glossary term: the displayed text, and the name of the glossary entry.
    Word(String, String),
}

/// Splits a paragraph into runs. Unclosed markup is plain text.
pub fn runs(text: &str) -> Vec<Run> {
    let mut runs = Vec::new();
    let (mut plain, mut rest) = (String::new(), text);
    while let Some(at) = rest.find(['`', '*', '[']) {
        let (before, marked) = rest.split_at(at);
        plain += before;
        if let Some((run, after)) = run(marked) {
            push_plain(&mut runs, &mut plain);
            runs.push(run);
            rest = after;
        } else {
            let (mark, after) = marked.split_at(1);
            plain += mark;
            rest = after;
        }
    }
    plain += rest;
    push_plain(&mut runs, &mut plain);
    runs
}

/// Whether a control has this name. Some have an explanation in brackets after it.
pub fn has_name(text: &str, name: &str) -> bool {
    text.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(" ("))
}

fn push_plain(runs: &mut Vec<Run>, plain: &mut String) {
    if !plain.is_empty() {
        runs.push(Run::Plain(std::mem::take(plain)));
    }
}

fn run(marked: &str) -> Option<(Run, &str)> {
    if let Some(rest) = marked.strip_prefix('`') {
        return rest.split_once('`').map(|(code, after)| (Run::Code(code.into()), after));
    }
    if let Some(rest) = marked.strip_prefix("**") {
        return rest.split_once("**").map(|(text, after)| (Run::Strong(text.into()), after));
    }
    let (written, after) = marked.strip_prefix('[')?.split_once(']')?;
    let target = after.strip_prefix('(').and_then(|rest| rest.split_once(')'));
    let (word, after) = target.unwrap_or((written, after));
    Some((Run::Word(written.into(), word.into()), after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_control_is_found_by_its_full_name() {
        assert!(has_name("Put", "Put") && has_name("Serializable (one copy)", "Serializable"));
        assert!(!has_name("Put it", "Put") && !has_name("Cut", "Cut off"));
    }

    #[test]
    fn markup_is_parsed_and_the_rest_is_text() {
        let plain = |text: &str| Run::Plain(text.into());
        let expected = [
            plain("A "),
            Run::Word("quorum".into(), "quorum".into()),
            plain(" of "),
            Run::Word("members".into(), "member".into()),
            plain(" runs "),
            Run::Code("a*[b]".into()),
            plain(", "),
            Run::Strong("now".into()),
            plain("; 2 * 3 [ `"),
        ];
        let text = "A [quorum] of [members](member) runs `a*[b]`, **now**; 2 * 3 [ `";
        assert_eq!(runs(text), expected);
    }
}
