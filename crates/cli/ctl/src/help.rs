//! The help texts of commands.

use crate::command_name;
use crate::grammar::{Command, CommandKind, Flag, Input, Kind};
use crate::host::Host;
use crate::shell::{Failure, text};

/// Runs `help COMMAND`.
pub(crate) fn print<H: Host>(host: &H, name: &str, input: &Input) -> Result<(), Failure> {
    let root = input.path[0];
    match Input::parse(root, &input.args) {
        Ok(input) => host.print(page(name, &input.path).as_bytes()),
        Err(_) => {
            let words: Vec<String> = input.args.iter().map(text).collect();
            let unknown = format!("There is no command `{}`.\n\n", words.join(" "));
            host.print_error((unknown + &page(name, &[root])).as_bytes());
        }
    }
    Ok(())
}

/// The help text of a command: its description and usage.
pub(crate) fn page(name: &str, path: &[&'static Command]) -> String {
    let command = path.last().expect("a path begins with the root");
    format!("{}.\n\n{}", command.about.trim_end_matches('.'), usage(name, path))
}

/// The usage of a command, with its subcommands and flags.
pub(crate) fn usage(name: &str, path: &[&'static Command]) -> String {
    let command = path.last().expect("a path begins with the root");
    let command_name = command_name(name, path);
    let args_usage = match command.kind {
        CommandKind::Group(_) => "COMMAND",
        CommandKind::Leaf(_) => command.args_usage,
    };
    let mut out = format!("Usage: {}\n", format!("{command_name} [FLAGS] {args_usage}").trim_end());
    if let CommandKind::Group(commands) = command.kind {
        out += "\nCommands:\n";
        out += &columns(
            commands.iter().map(|command| (command.name.to_owned(), command.about.to_owned())),
        );
    }
    // Skip the many global flags, which belong to the root. The command `options` lists them.
    let own = path.iter().skip(1).flat_map(|command| command.flags);
    let own: Vec<_> = own.map(flag_row).collect();
    if !own.is_empty() {
        out += "\nFlags:\n";
        out += &columns(own.into_iter());
    }
    out + &format!("\n`{name} options` shows the global flags.\n")
}

/// The help text for the global flags.
pub(crate) fn options(root: &Command) -> String {
    let variables = match root.name {
        "etcdctl" | "kubectl" => {
            "\nThe environment variable ETCDCTL_NAME sets the default of the flag --name.\n"
        }
        _ => "",
    };
    format!(
        "All commands take these flags:\n\n{}{variables}",
        columns(root.flags.iter().map(flag_row))
    )
}

fn flag_row(flag: &Flag) -> (String, String) {
    let short = flag.short.map_or("    ".to_owned(), |letter| format!("-{letter}, "));
    let (placeholder, default) = match (flag.kind, flag.default) {
        (Kind::Bool, "true") => ("[=false]", ""),
        (Kind::Bool, _) => ("", ""),
        (Kind::Int, "0") => (" N", ""),
        (Kind::Int, default) => (" N", default),
        (Kind::Duration, default) => (" TIME", default),
        (Kind::Text | Kind::List, default) => (" TEXT", default),
    };
    let default = if default.is_empty() { String::new() } else { format!(" [{default}]") };
    (format!("{short}--{}{placeholder}", flag.name), format!("{}{default}", flag.about))
}

fn columns(rows: impl Iterator<Item = (String, String)> + Clone) -> String {
    let width = rows.clone().map(|(left, _)| left.len()).max().unwrap_or_default();
    rows.map(|(left, right)| format!("  {left:width$}  {right}\n")).collect()
}
