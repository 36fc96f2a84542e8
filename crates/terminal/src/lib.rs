//! etcdctl in the browser, as a wasm module. `web/assets/terminal.js` draws the terminal, passes
//! each typed line to [`run`], and provides its input and output (`Io`).
//!
//! ```text
//!  terminal.js ─► run ─► ctl::run ─► Session ══ MessagePort ══► the page's client ─► a member
//! ```
//!
//! The port carries `api::session`, Kvorum's own protocol between a client and a member.
//! The module also formats YAML for the page.

mod endpoints;
mod environment;
mod files;
mod io;
mod line;
mod session;
mod yaml;

use std::cell::RefCell;
use std::pin::pin;

use api::Bytes;
use api::kv::RangeRequest;
use api::session::{Request, Response};
use ctl::Suggestion;
use futures_util::future::{Either, select};
use wasm_bindgen::prelude::*;

use crate::environment::Environment;
use crate::io::{Io, Terminal};
use crate::line::Line;
use crate::session::Session;

const MAX_COMPLETION_KEYS: i64 = 200;
/// The exit code of an interrupted command in shells.
const EXIT_INTERRUPTED: u8 = 130;
const EXIT_USAGE: u8 = 2;

thread_local! {
    static ENVIRONMENT: RefCell<Environment> = RefCell::default();
}

/// Runs a command line. Returns the exit code.
#[wasm_bindgen]
pub async fn run(line: String, io: Io) -> u8 {
    let line = match Line::parse(&line) {
        Ok(line) => line,
        Err(why) => {
            io.complain(&format!("{why}\n"));
            return EXIT_USAGE;
        }
    };
    if ENVIRONMENT.with_borrow_mut(|environment| environment.apply(&line)) {
        return 0;
    }
    let variables = ENVIRONMENT.with_borrow(|environment| environment.with(line.variables));
    let terminal = Terminal::new(io, variables);
    let work = pin!(ctl::run(&terminal, line.program, &line.words));
    match select(work, pin!(terminal.killed())).await {
        Either::Left((code, _)) => code,
        Either::Right(_) => EXIT_INTERRUPTED,
    }
}

/// Whether the next line can be entered while the command of this line is running.
#[wasm_bindgen(js_name = runsOn)]
#[must_use]
pub fn runs_until_interrupted(line: &str) -> bool {
    Line::parse(line).is_ok_and(|line| ctl::runs_until_interrupted(&line.words))
}

/// Returns the completions for the last word of a line.
#[wasm_bindgen]
pub async fn complete(line: String, io: Io) -> Vec<String> {
    let Some((before, partial)) = line::split_last(&line) else { return Vec::new() };
    match ctl::suggest(&before.words, &partial) {
        Suggestion::Words(words) => words,
        Suggestion::Key => keys(&Session::new(&io, Vec::new(), None), partial).await,
    }
}

/// Reformats YAML with regular indentation. Throws an error with a reason if it is invalid.
#[wasm_bindgen(js_name = formatYaml)]
pub fn format_yaml(text: &str) -> Result<String, JsError> {
    Ok(yaml::formatted(text)?)
}

/// Completes `partial` to keys in the cluster. Many keys are grouped by their next path segment.
async fn keys(session: &Session, partial: String) -> Vec<String> {
    let prefix = Bytes::from(partial.clone());
    let range = RangeRequest {
        range_end: api::prefix_end(&prefix),
        key: if partial.is_empty() { Bytes::from_static(b"\0") } else { prefix },
        limit: MAX_COMPLETION_KEYS,
        keys_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    let Ok(Response::Range(answer)) = session.send_request(Request::Range(range)).await else {
        return Vec::new();
    };
    let names = answer.kvs.iter().filter_map(|pair| str::from_utf8(&pair.key).ok());
    line::completions(names.map(str::to_owned).collect(), partial.len())
}
