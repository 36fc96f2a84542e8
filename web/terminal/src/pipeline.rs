//! Pipes and redirections, as people use them around one command: `COMMAND | FILTER … > FILE`.

use std::cell::RefCell;
use std::rc::Rc;

use js_sys::{Object, Reflect};
use wasm_bindgen::prelude::*;

use crate::io::Io;
use crate::line::KUBECTL;
use crate::options::Options;
use crate::{control_plane, files, grep, parse, run_command, runs_until_interrupted};

/// The file in which a command after a pipe finds the output of the one before it.
const STDIN: &str = "/dev/stdin";
const FILTERS: &str =
    "after `|`, only grep, head, tail, wc -l, tee and kubectl apply -f - work here";
/// The end of a command whose errors go where its output goes.
const MERGE: &str = " 2>&1";

/// A line with several commands, or with a file for its output.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Pipeline<'a> {
    commands: Vec<&'a str>,
    /// What follows the first `>`.
    target: Option<&'a str>,
}

/// A file that takes the output of a command.
struct Target {
    path: String,
    appends: bool,
}

/// What is done with the output of the first command.
enum Stage<'a> {
    Filter(Vec<String>),
    Tee(Target),
    /// The command `kubectl … -f -`, and whether its errors count as output.
    Apply(&'a str, bool),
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
                (None, '>' | '&') if is_in_merge(line, index) => {}
                (None, '>') if before == '>' && signs.last() == Some(&(index - 1, '>')) => {}
                (None, '<' | '&' | ';') => return None,
                (None, '|' | '>') if letter == '|' || before == ' ' => signs.push((index, letter)),
                (None, '>') => return None,
                _ => {}
            }
        }
        let starts = [0].into_iter().chain(signs.iter().map(|(index, _)| index + 1));
        let ends = signs.iter().map(|(index, _)| *index).chain([line.len()]);
        let mut commands: Vec<_> = starts.zip(ends).map(|(a, b)| line[a..b].trim()).collect();
        let Some(((_, last), others)) = signs.split_last() else {
            return line.trim_end().ends_with(MERGE).then_some(Self { commands, target: None });
        };
        let is_plain = others.iter().all(|(_, sign)| *sign == '|') && !commands.contains(&"");
        let target = if *last == '>' { commands.pop() } else { None };
        is_plain.then_some(Self { commands, target })
    }

    /// A command without its `2>&1`, and whether its errors go into the pipe or the file.
    fn command(&self, index: usize) -> (&'a str, bool) {
        let command = self.commands[index];
        // In `2>&1 > FILE`, the errors stay on the screen.
        let last_words = if index + 1 < self.commands.len() { Some(command) } else { self.target };
        (command.trim_end_matches(MERGE), last_words.is_some_and(|words| words.ends_with(MERGE)))
    }

    /// Runs the commands, and returns the exit code. Nothing runs if any part is not understood.
    pub(crate) async fn run(&self, io: &Io) -> Result<u8, String> {
        let (first, merges) = self.command(0);
        if runs_until_interrupted(first) {
            return Err("the output of a command that does not end cannot be passed on".into());
        }
        let target = self.target.map(Target::parse).transpose()?;
        let rest = (1..self.commands.len()).map(|index| self.command(index));
        let stages: Result<Vec<_>, _> = rest.map(|(it, merges)| Stage::parse(it, merges)).collect();
        let stages = stages?;
        let (mut code, mut text) = captured(first, merges, io).await;
        for stage in stages {
            match stage {
                Stage::Filter(words) => text = filter(&words, &text)?.unwrap_or_default(),
                Stage::Tee(target) => target.write(&text)?,
                Stage::Apply(command, merges) => {
                    files::with(|files| files.write(STDIN, text.into()));
                    let command = format!("{}{STDIN}", command.trim_end_matches('-'));
                    (code, text) = captured(&command, merges, io).await;
                    files::with(|files| files.remove(STDIN));
                }
            }
        }
        match target {
            Some(target) => target.write(&text)?,
            None => io.print(&text),
        }
        Ok(code)
    }
}

/// Whether the sign at this index is the `>` or the `&` of [`MERGE`].
fn is_in_merge(line: &str, index: usize) -> bool {
    line.match_indices(MERGE).any(|(start, _)| (start..start + MERGE.len()).contains(&index))
}

impl<'a> Stage<'a> {
    fn parse(command: &'a str, merges: bool) -> Result<Self, String> {
        let line = parse(command)?;
        let words: Vec<String> =
            line.words.iter().map(|word| String::from_utf8_lossy(word).into()).collect();
        match words.split_first() {
            _ if line.program == KUBECTL && command.ends_with(" -") => {
                Ok(Self::Apply(command, merges))
            }
            _ if line.is_named => Err(FILTERS.into()),
            Some((program, rest)) if program == "tee" => {
                let options = Options::parse(rest, "a")?;
                let [path] = *options.operands else {
                    return Err("tee takes one file here".into());
                };
                Target::new(path, options.has('a')).map(Self::Tee)
            }
            _ if filter(&words, "")?.is_some() => Ok(Self::Filter(words)),
            _ => Err(FILTERS.into()),
        }
    }
}

impl Target {
    /// Parses what follows the first `>` of a line.
    fn parse(written: &str) -> Result<Self, String> {
        let name = written.trim_start_matches('>').trim_end_matches(MERGE);
        let words = parse(&format!("echo {name}"))?.words;
        let [_, path] = &*words else { return Err("write one file after `>`".into()) };
        Self::new(&String::from_utf8_lossy(path), written.starts_with('>'))
    }

    fn new(path: &str, appends: bool) -> Result<Self, String> {
        files::with(|files| files.check_creatable(path))?;
        match control_plane::is_own(path) {
            true => Err(format!("{path} belongs to the node: name a new file")),
            false => Ok(Self { path: path.into(), appends }),
        }
    }

    fn write(&self, text: &str) -> Result<(), String> {
        let fits = files::with(|files| {
            let kept = files.get(&self.path).filter(|_| self.appends).unwrap_or_default();
            files.write(&self.path, [&kept, text.as_bytes()].concat())
        });
        fits.then_some(()).ok_or("the terminal's files are limited to 256 MiB: remove some".into())
    }
}

/// Runs a command, and returns its exit code and its standard output. With `merges`, that includes
/// its errors.
async fn captured(command: &str, merges: bool, io: &Io) -> (u8, String) {
    let output = Rc::new(RefCell::new(String::new()));
    let collected = output.clone();
    let print = Closure::<dyn Fn(String)>::new(move |text: String| {
        collected.borrow_mut().push_str(&text);
    });
    let (print, quiet) = (print.into_js_value(), Object::create(io.unchecked_ref::<Object>()));
    for method in ["print"].into_iter().chain(merges.then_some("complain")) {
        // Setting a property of a new object cannot fail.
        let _ = Reflect::set(&quiet, &method.into(), &print);
    }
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
        for line in ["put a '>'", "a # |", r"a \| b", "a || b", "a >>> b", "a 2> b", "a > b | c"] {
            assert_eq!(split(line), None, "{line}");
        }
    }

    #[test]
    fn errors_go_where_the_output_goes_at_that_point() {
        for (line, merges) in
            [("a 2>&1|b", true), ("a >> f 2>&1", true), ("a 2>&1 > f", false), ("a 2>&1", false)]
        {
            assert_eq!(Pipeline::split(line).unwrap().command(0), ("a", merges), "{line}");
        }
        assert_eq!(Pipeline::split("a | b > f 2>&1").unwrap().command(0), ("a", false));
        assert_eq!([Pipeline::split("a 2>&2"), Pipeline::split("a ' 2>&1'")], [None, None]);
    }

    #[test]
    fn files_are_replaced_or_extended() {
        let tee = |line| match Stage::parse(line, false).unwrap() {
            Stage::Tee(target) => target,
            _ => panic!("{line} is not tee"),
        };
        for (target, contents) in [
            (Target::parse("> /f").unwrap(), "a"),
            (Target::parse(">/f 2>&1").unwrap(), "aa"),
            (tee("sudo tee -a /f"), "aaa"),
            (tee("tee /f"), "a"),
            (Target::parse("/f").unwrap(), "a"),
        ] {
            target.write("a").unwrap();
            assert_eq!(files::with(|files| files.get("/f")).unwrap(), contents);
        }
        for line in ["tee", "tee /a /b", "tee /opt", "tee /etc/kubernetes/manifests/etcd.yaml"] {
            assert!(Stage::parse(line, false).is_err(), "{line}");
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
