//! `completion`: prints scripts for completing commands and flags in shells.

use crate::grammar::{Command, Input};
use crate::host::Host;
use crate::shell::{Failure, text};

const SHELLS: [&str; 4] = ["bash", "zsh", "fish", "powershell"];

pub(crate) fn print<H: Host>(host: &H, name: &str, input: &Input) -> Result<(), Failure> {
    let args: Vec<String> = input.args.iter().map(text).collect();
    let candidates = candidates(input.path[0]);
    let script = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["bash"] => bash(name, &candidates),
        // Reuse the bash script, through zsh's emulation of bash completion.
        ["zsh"] => {
            format!("autoload -U +X bashcompinit && bashcompinit\n{}", bash(name, &candidates))
        }
        ["fish"] => fish(name, &candidates),
        ["powershell"] => powershell(name, &candidates),
        [other] => {
            return Err(Failure::error(format!(
                "invalid argument {other:?} for \"{name} completion\""
            )));
        }
        _ => {
            let (count, all) = (args.len(), SHELLS.join(", "));
            return Err(Failure::error(format!(
                "accepts 1 arg(s), received {count}: one of {all}"
            )));
        }
    };
    host.print(script.as_bytes());
    Ok(())
}

/// A command path such as `lease grant`, with the subcommands and flags that may follow it.
type Candidates = (String, Vec<String>, Vec<String>);

fn candidates(root: &Command) -> Vec<Candidates> {
    fn add(path: &str, command: &Command, out: &mut Vec<Candidates>) {
        let commands = command.commands();
        let flags = command.flags.iter().map(|flag| format!("--{}", flag.name)).collect();
        let names = commands.iter().map(|command| command.name.to_owned()).collect();
        out.push((path.to_owned(), names, flags));
        for command in commands {
            add(format!("{path} {}", command.name).trim_start(), command, out);
        }
    }
    let mut out = Vec::new();
    add("", root, &mut out);
    out
}

/// Returns the executable's name, and the number of words that precede a subcommand. For
/// `kvorum ctl` these are `kvorum` and 2.
fn program(name: &str) -> (&str, usize) {
    let mut words = name.split(' ');
    (words.next().unwrap_or_default(), 1 + words.count())
}

fn bash(name: &str, candidates: &[Candidates]) -> String {
    let (program, skip) = program(name);
    let cases: String = candidates
        .iter()
        .map(|(path, commands, flags)| {
            format!(
                "    \"{path}\") words=\"{}\" flags=\"{}\" ;;\n",
                commands.join(" "),
                flags.join(" ")
            )
        })
        .collect();
    let global = candidates[0].2.join(" ");
    format!(
        r#"_{program}_complete() {{
  local word path="" words="" flags="" current="${{COMP_WORDS[COMP_CWORD]}}"
  for word in "${{COMP_WORDS[@]:{skip}:COMP_CWORD-{skip}}}"; do
    case "$word" in -*) ;; *) path="${{path:+$path }}$word" ;; esac
  done
  case "$path" in
{cases}  esac
  case "$current" in -*) words="$flags {global}" ;; esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}}
complete -o default -F _{program}_complete {program}
"#
    )
}

fn fish(name: &str, candidates: &[Candidates]) -> String {
    let (program, _) = program(name);
    let mut out = String::new();
    for (path, commands, flags) in candidates {
        let condition = if path.is_empty() {
            "__fish_use_subcommand".to_owned()
        } else {
            format!("__fish_seen_subcommand_from {}", path.rsplit(' ').next().unwrap_or_default())
        };
        for command in commands {
            out += &format!("complete -c {program} -n '{condition}' -f -a {command}\n");
        }
        let is_global = path.is_empty();
        for flag in flags {
            let guard = if is_global { String::new() } else { format!(" -n '{condition}'") };
            out += &format!("complete -c {program}{guard} -l {}\n", flag.trim_start_matches('-'));
        }
    }
    out
}

fn powershell(name: &str, candidates: &[Candidates]) -> String {
    let (program, skip) = program(name);
    let cases: String = candidates
        .iter()
        .map(|(path, commands, flags)| {
            let words = commands.iter().chain(flags).map(|word| format!("'{word}'"));
            format!("    '{path}' = @({})\n", words.collect::<Vec<_>>().join(", "))
        })
        .collect();
    format!(
        r"Register-ArgumentCompleter -Native -CommandName '{program}' -ScriptBlock {{
  param($current, $line, $cursor)
  $known = @{{
{cases}  }}
  $words = $line.CommandElements | Select-Object -Skip {skip} | ForEach-Object {{ $_.ToString() }}
  $path = ($words | Where-Object {{ $_ -notlike '-*' -and $_ -ne $current }}) -join ' '
  $known[$path] | Where-Object {{ $_.StartsWith($current) }}
}}
"
    )
}
