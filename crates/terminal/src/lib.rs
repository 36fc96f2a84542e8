//! etcdctl for a page, as a wasm module. JavaScript draws the terminal.
//!
//! ```text
//!  web/assets/terminal.js                  this module                        the page
//!  the typed line        ─► run ─► ctl::run ─► Session ══ MessagePort ══► its client ─► a member
//!  text, questions       ◄─ Io ◄───┘
//! ```
//!
//! A port carries a session, with the same messages as between any client and member.

mod files;
mod io;
mod line;
mod session;
mod yaml;

use std::pin::pin;

use api::history::HistoryPartResponse;
use api::kv::RangeRequest;
use api::session::{Request, Response};
use api::{Bytes, Message as _};
use backup::Import;
use ctl::Suggestion;
use futures_util::future::{Either, select};
use wasm_bindgen::prelude::*;

use crate::io::{Io, Terminal};
use crate::line::Line;
use crate::session::Session;

/// The most keys that are read to complete a word.
const KEYS: i64 = 200;
/// The exit code of an interrupted command in shells.
const INTERRUPTED: u8 = 130;
const MISUSED: u8 = 2;

/// Runs a command line. Returns the exit code.
#[wasm_bindgen]
pub async fn run(line: String, io: Io) -> u8 {
    let line = match Line::read(&line) {
        Ok(line) => line,
        Err(why) => {
            io.complain(&format!("{why}\n"));
            return MISUSED;
        }
    };
    let terminal = Terminal::new(io, line.variables);
    let work = pin!(ctl::run(&terminal, line.program, &line.words));
    match select(work, pin!(terminal.killed())).await {
        Either::Left((code, _)) => code,
        Either::Right(_) => INTERRUPTED,
    }
}

/// Whether the next line can be entered while the command of this line is running.
#[wasm_bindgen(js_name = runsOn)]
#[must_use]
pub fn runs_on(line: &str) -> bool {
    Line::read(line).is_ok_and(|line| ctl::runs_on(&line.words))
}

/// Suggests words that can replace the last one of a line.
#[wasm_bindgen]
pub async fn complete(line: String, io: Io) -> Vec<String> {
    let Some((before, begun)) = line::split_last(&line) else { return Vec::new() };
    match ctl::suggest(&before.words, &begun) {
        Suggestion::Words(words) => words,
        Suggestion::Key => keys(&Session::open(&io, None), begun).await,
    }
}

/// Checks a backup of etcd. Returns its contents as one `HistoryPartResponse`, from which a new
/// cluster can start. Throws an error if the file is not a backup or was changed.
#[wasm_bindgen(js_name = readBackup)]
pub fn read_backup(file: Vec<u8>) -> Result<Vec<u8>, JsError> {
    let file = Bytes::from(file);
    let database = backup::check(&file)?.unwrap_or(file);
    let backup = Import::open(database)?;
    let rows = backup.rows().collect::<Result<Vec<_>, _>>()?;
    let history = HistoryPartResponse {
        rows,
        compact_revision: backup.compact_revision()?,
        leases: backup.leases()?,
        auth: Some(backup.auth()?),
        ..HistoryPartResponse::default()
    };
    Ok(history.encode_to_vec())
}

/// Reformats YAML with regular indentation. Throws an error with a reason if it is invalid.
#[wasm_bindgen(js_name = formatYaml)]
pub fn format_yaml(text: &str) -> Result<String, JsError> {
    Ok(yaml::formatted(text)?)
}

/// The keys that begin with `begun`. If there are many, each is cut after its next `/`, and
/// duplicates are removed.
async fn keys(session: &Session, begun: String) -> Vec<String> {
    let prefix = Bytes::from(begun.clone());
    let range = RangeRequest {
        range_end: api::prefix_end(&prefix),
        key: if begun.is_empty() { Bytes::from_static(b"\0") } else { prefix },
        limit: KEYS,
        keys_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    let Ok(Response::Range(answer)) = session.ask(Request::Range(range)).await else {
        return Vec::new();
    };
    let names = answer.kvs.iter().filter_map(|pair| str::from_utf8(&pair.key).ok());
    line::offer(names.map(str::to_owned).collect(), begun.len())
}
