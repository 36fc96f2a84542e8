//! Generates man pages and shell completions from the definition of the command line.

use std::path::Path;

use anyhow::{Context, Result};
use clap::{Command, CommandFactory as _};
use clap_complete::Shell;

use crate::commands::args::Args;

/// Prints the completion script for a shell.
pub(crate) fn completion(shell: Shell) -> Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Args::command(), "kvorum", &mut script);
    // It is not an error if a reader such as `head` closes the pipe early.
    match std::io::Write::write_all(&mut std::io::stdout(), &script) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Writes a man page for `kvorum` and each of its commands.
pub(crate) fn man(dir: &Path) -> Result<()> {
    let mut command = Args::command();
    command.build();
    let write = |command: &Command, name: &str| {
        let page = dir.join(format!("{name}.1"));
        let command = command.clone().disable_help_subcommand(true);
        let mut text = Vec::new();
        clap_mangen::Man::new(command).title(name).render(&mut text)?;
        std::fs::write(&page, text).with_context(|| format!("cannot write {}", page.display()))
    };
    std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    write(&command, "kvorum")?;
    for command in command.get_subcommands().filter(|command| !command.is_hide_set()) {
        if command.get_name() != "help" {
            write(command, &format!("kvorum-{}", command.get_name()))?;
        }
    }
    Ok(())
}
