//! Pipes and redirections, as people use them around one command: `COMMAND | FILTER … > FILE`.

use std::cell::RefCell;
use std::rc::Rc;

use js_sys::{Object, Reflect};
use wasm_bindgen::prelude::*;

use crate::io::Io;
use crate::options::Options;
use crate::{control_plane, files, grep, parse, run_command, runs_until_interrupted};

/// The file in which a command after a pipe finds the output of the one before it.
const STDIN: &str = "/dev/stdin";
const FILTERS: &str = "after `|`, only grep, head, tail, wc -l and kubectl apply -f - work here";

/// A line with several commands, or with a file for its output.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Pipeline<'a> {
    commands: Vec<&'a str>,
    target: Option<&'a str>,
}

impl<'a> Pipeline<'a> {
    /// Splits a line at the `|` and `>` outside of quotes. `None` if it has none, or if it has more
    /// that only a shell can do.
    pub(crate) fn split(line: &'a str) -> Option<Self> {
        let (mut signs, mut quote, mut previous) = (Vec::new(), None, ' ');
        for (index, letter) in line.char_indices() {
            let before = std::mem::replace(&mut previous, letter);
            match (quote, letter) {
                (None | Some('"' | '$'), _) if before == '\\' => previous = '_',
                // `$'…'` has escapes, and ends with a plain quote.
                (None, '\'') if before == '$' => quote = Some('$'),
                (Some('$'), _) => quote = quote.filter(|_| letter != '\''),
                (Some(open), _) if open == letter => quote = None,
                (Some(_), _) => {}
                (None, '"' | '\'') => quote = Some(letter),
                (None, '#') if before == ' ' => break,
                (None, '<' | '&' | ';') => return None,
                (None, '|' | '>') if letter == '|' || before == ' ' => signs.push((index, letter)),
                (None, '>') => return None,
                _ => {}
            }
        }
        let starts = [0].into_iter().chain(signs.iter().map(|(index, _)| index + 1));
        let ends = signs.iter().map(|(index, _)| *index).chain([line.len()]);
        let mut commands: Vec<_> = starts.zip(ends).map(|(a, b)| line[a..b].trim()).collect();
        let ((_, last), others) = signs.split_last()?;
        let is_plain = others.iter().all(|(_, sign)| *sign == '|') && !commands.contains(&"");
        let target = if *last == '>' { commands.pop() } else { None };
        is_plain.then_some(Self { commands, target })
    }

    /// Runs the commands, and returns the exit code. Nothing runs if any part is not understood.
    pub(crate) async fn run(&self, io: &Io) -> Result<u8, String> {
        let (first, rest) = self.commands.split_first().ok_or("name a command")?;
        if runs_until_interrupted(first) {
            return Err("the output of a command that does not end cannot be passed on".into());
        }
        let target = self.target.map(checked_target).transpose()?;
        let mut filters = Vec::new();
        for command in rest {
            let line = parse(command)?;
            let words =
                Vec::from_iter(line.words.iter().map(|w| String::from_utf8_lossy(w).into()));
            let applies = line.program == crate::line::KUBECTL && command.ends_with(" -");
            if !applies && (line.is_named || filter(&words, "")?.is_none()) {
                return Err(FILTERS.into());
            }
            filters.push((command, words));
        }
        let (mut code, mut text) = captured(first, io).await;
        for (command, words) in filters {
            if let Some(filtered) = filter(&words, &text)? {
                text = filtered;
                continue;
            }
            files::with(|files| files.write(STDIN, text.into()));
            (code, text) = captured(&format!("{}{STDIN}", command.trim_end_matches('-')), io).await;
            files::with(|files| files.remove(STDIN));
        }
        match target {
            Some(path) => drop(files::with(|files| files.write(&path, text.into()))),
            None => io.print(&text),
        }
        Ok(code)
    }
}

fn checked_target(written: &str) -> Result<String, String> {
    let words = parse(&format!("echo {written}"))?.words;
    let [_, path] = &*words else { return Err("write one file after `>`".into()) };
    let path = String::from_utf8_lossy(path).into_owned();
    files::with(|files| files.check_creatable(&path))?;
    match control_plane::is_own(&path) {
        true => Err(format!("{path} belongs to the node: name a new file")),
        false => Ok(path),
    }
}

/// Runs a command, and returns its exit code and its standard output.
async fn captured(command: &str, io: &Io) -> (u8, String) {
    let output = Rc::new(RefCell::new(String::new()));
    let collected = output.clone();
    let print = Closure::<dyn Fn(String)>::new(move |text: String| {
        collected.borrow_mut().push_str(&text);
    });
    let quiet = Object::create(io.unchecked_ref::<Object>());
    // Setting a property of a new object cannot fail.
    let _ = Reflect::set(&quiet, &"print".into(), &print.into_js_value());
    (run_command(command, quiet.unchecked_into()).await, output.take())
}

/// The output of a filter for this input; `None` if the words are no filter.
fn filter(words: &[String], input: &str) -> Result<Option<String>, String> {
    let Some((program, rest)) = words.split_first() else { return Ok(None) };
    let lines: Vec<_> = input.split_inclusive('\n').collect();
    let count = || match rest.concat().trim_start_matches(['-', 'n']) {
        "" => Ok(10),
        number => number.parse::<usize>().map_err(|_| format!("write {program} -n NUMBER")),
    };
    Ok(Some(match &**program {
        "grep" => {
            let words = [rest, &[STDIN.to_owned()]].concat();
            let options = Options::parse(&words, grep::OPTIONS)?;
            grep::run(&options, |_| Ok(input.into()))?.unwrap_or_default()
        }
        "head" => lines[..count()?.min(lines.len())].concat(),
        "tail" => lines[lines.len().saturating_sub(count()?)..].concat(),
        "wc" if rest == ["-l"] => format!("{}\n", lines.len()),
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_outside_of_quotes() {
        let split = |line| Pipeline::split(line).map(|found| (found.commands, found.target));
        assert_eq!(split("get a|grep 'b|c' > d"), Some((vec!["get a", "grep 'b|c'"], Some("d"))));
        for line in ["put a '>'", "a # |", r"a \| b", "a || b", "a >> b", "a 2> b", "a > b | c"] {
            assert_eq!(split(line), None, "{line}");
        }
    }

    #[test]
    fn filters_take_the_output() {
        let run = |line| filter(&shlex::split(line).unwrap(), "a\nb\nc\n").unwrap();
        let outputs = ["grep -v b", "head -2", "tail -n 1", "wc -l"].map(|line| run(line).unwrap());
        assert_eq!(outputs, ["a\nc\n", "a\nb\n", "c\n", "3\n"]);
        assert_eq!(run("awk"), None);
    }
}
