//! Runs `tests/scripts/*`. `UPDATE_GOLDENFILES=1` updates the expected output.
//!
//! `v3/kv/put JSON` translates a request to protobuf and back. With `answer=yes`, the JSON is an
//! answer of the call.

use std::error::Error;
use std::fmt::Write;
use std::{env, fs};

use goldenscript::{Command, Context, Runner};

struct Calls;

impl Runner for Calls {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let call = gateway::call(&format!("/{}", command.name)).ok_or("no such call")?;
        let mut args = command.consume_args();
        let message = if args.take_key("answer").is_some() { call.response } else { call.request };
        let json = args.next_pos().ok_or("no JSON")?;
        args.reject_next()?;
        let bytes = match message.protobuf(json.as_bytes()) {
            Ok(bytes) => bytes,
            Err(error) => return Ok(format!("{}\n", error.0)),
        };
        let mut out = String::new();
        bytes.iter().try_for_each(|byte| write!(out, "{byte:02x}"))?;
        Ok(format!("{out}\n{}\n", message.json(&bytes).ok_or("invalid protobuf")?))
    }
}

#[test]
fn golden_scripts() {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");
    for entry in fs::read_dir(dir).expect("list the scripts") {
        let path = entry.expect("read a directory entry").path();
        let script = fs::read_to_string(&path).expect("read the script");
        let output = goldenscript::generate(&mut Calls, &script);
        let output = output.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        if env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(&path, output).expect("write the script");
        } else {
            assert_eq!(script, output, "{}", path.display());
        }
    }
}
