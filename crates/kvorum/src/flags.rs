//! What all command lines share: errors without secrets.

use std::ffi::OsString;

use clap::Parser;
use clap::error::{ContextKind, ContextValue};
use ctl::{HIDDEN, hide_secrets};

/// Parses a command line, or prints the help or an error and exits. These quote arguments and
/// variables, so their secrets are hidden.
pub(crate) fn parse<P: Parser>(args: impl Iterator<Item = OsString>) -> P {
    P::try_parse_from(args).unwrap_or_else(|mut error| {
        // An invalid invitation need not look like a link, and may still have most of the key.
        let flag = error.get(ContextKind::InvalidArg).map(ToString::to_string);
        if flag.is_some_and(|flag| flag.starts_with("--join ")) {
            error.insert(ContextKind::InvalidValue, ContextValue::String(HIDDEN.into()));
        }
        let text = error.render().to_string();
        match hide_secrets(&text) {
            // clap prints in colour.
            hidden if hidden == text => error.exit(),
            hidden if error.use_stderr() => eprint!("{hidden}"),
            hidden => print!("{hidden}"),
        }
        std::process::exit(error.exit_code())
    })
}
