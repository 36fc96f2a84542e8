//! etcdctl in the browser, as a wasm module. `web/assets/terminal.js` draws the terminal, passes
//! each typed line to [`run`], and provides its input and output (`Io`).
//!
//! ```text
//!  terminal.js ─► run ─► ctl::run ─► Session ══ MessagePort ══► the page's client ─► a member
//! ```
//!
//! The port carries `api::session`, Kvorum's own protocol between a client and a member.
//! The module also formats YAML, and reads the objects of Kubernetes, for the page.

mod control_plane;
mod endpoints;
mod environment;
mod file_changes;
mod files;
mod grep;
mod io;
mod kubelet;
mod line;
mod model;
mod node_status;
pub mod objects;
mod options;
mod origins;
mod pipeline;
mod saved;
mod session;
mod static_pods;
mod utilities;
mod words;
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
use crate::files::Files;
use crate::io::{Io, Terminal};
use crate::kubelet::Manifests;
use crate::line::{KUBECTL, Line};
use crate::pipeline::Pipeline;
use crate::session::Session;
use crate::utilities::Outcome;

const MAX_COMPLETION_KEYS: i64 = 200;
/// The exit code of an interrupted command in shells.
const EXIT_INTERRUPTED: u8 = 130;
const EXIT_USAGE: u8 = 2;
const NO_MEMBER_ADD: &str = "Error: nothing would start that member here, and it would count \
    against the majority.\nHint: press Add a member, which runs `member add --learner` and starts \
    it. Then use `member list` and `member promote ID`.";

thread_local! {
    static ENVIRONMENT: RefCell<Environment> = RefCell::default();
}

/// Runs a command line. Returns the exit code.
#[wasm_bindgen]
pub async fn run(line: String, io: Io) -> u8 {
    // Only a node in the browser keeps its files for a reload: a server's backups stay in memory.
    let (is_node, is_lesson) = (io.page().is_in_browser, io.is_lesson());
    if is_node {
        files::with(open_node);
    }
    let work = Box::pin(run_line(line, io));
    let code = if is_lesson { files::at_home(work).await } else { work.await };
    if is_node {
        files::with(|files| saved::save(files));
    }
    code
}

async fn run_line(line: String, io: Io) -> u8 {
    // Pipes and redirections belong to the node, whose files they use.
    match Pipeline::split(&line).filter(|_| io.page().is_in_browser) {
        None => run_command(&line, io).await,
        Some(pipeline) => pipeline.run(&io).await.unwrap_or_else(|why| {
            io.complain(&format!("{why}\n"));
            EXIT_USAGE
        }),
    }
}

/// Forgets the variables and the files, at a logout.
#[wasm_bindgen]
pub fn forget() {
    ENVIRONMENT.take();
    files::enter(files::HOME);
    files::with(std::mem::take);
    // A command that the logout has ended may have saved the files again.
    saved::save(&Files::default());
}

/// Gives the node its first files again, for a step or a task that starts anew.
#[wasm_bindgen(js_name = resetNode)]
pub fn reset_node() {
    files::with(|files| {
        saved::load(files);
        files::enter(files::HOME);
        control_plane::reset(files);
        saved::save(files);
    });
}

fn open_node(files: &mut Files) {
    saved::load(files);
    control_plane::install(files);
}

fn parse(line: &str) -> Result<Line, String> {
    ENVIRONMENT.with_borrow(|environment| Line::parse(line, &|name| environment.get(name)))
}

async fn run_command(line: &str, io: Io) -> u8 {
    let text = line.trim();
    if ["env", "export", "printenv"].contains(&text) {
        io.print(&ENVIRONMENT.with_borrow(Environment::list));
        return 0;
    } else if text.strip_prefix('#').is_some_and(|rest| parse(rest).is_ok_and(|line| line.is_named))
    {
        io.complain("This line is a comment. If its # is a prompt, leave that out.\n");
        return 0;
    }
    // While the page shows a backup, kubectl reads that.
    let model = io.model().filter(|_| io.backup().is_none());
    let (command, end) = model::split_here_document(line).unzip();
    if let Some(model) = &model
        && let Ok(parsed) = parse(command.unwrap_or(line))
        && let Some(words) = model::words_for_model(&parsed)
    {
        let members = io.members();
        return match files::with(|files| kubelet::answer(files, &members, &words)) {
            None => model::run(model, words, end, &io).await,
            Some(answer) => report(answer, &io),
        };
    }
    let line = match parse(line) {
        Ok(line) => line,
        Err(why) => {
            io.complain(&format!("{why}\n"));
            return EXIT_USAGE;
        }
    };
    if ENVIRONMENT.with_borrow_mut(|environment| environment.apply(&line)) {
        return 0;
    }
    if let Some(code) = run_utility(&line, &io) {
        return code;
    }
    if model.is_some() && line.has_words("member", "add") {
        return report(Err(NO_MEMBER_ADD.into()), &io);
    }
    if line.is_named && !line.is_kvorum && line.program == "etcdctl" && line.is_for_etcdutl() {
        io.complain("Warning: since etcd 3.6 only etcdutl has this command. Use that instead.\n");
    }
    let counter = io.clone();
    let terminal = match io.backup().filter(|_| line.reads_what_is_shown()) {
        Some(name) => {
            io.complain(&format!("Reading the backup {name}.\n"));
            Terminal::new(io, Vec::new(), true)
        }
        None if io.is_lesson() => Terminal::new(io, Vec::new(), false),
        None => {
            let own = line.variables.clone();
            let variables = ENVIRONMENT.with_borrow(|environment| environment.with(own));
            Terminal::new(io, variables, false)
        }
    };
    let work = pin!(ctl::run(&terminal, line.program, &line.words));
    match select(work, pin!(terminal.killed())).await {
        Either::Left((code, _)) => {
            line.counted_as(code).into_iter().for_each(|fact| counter.count(fact));
            code
        }
        Either::Right(_) => EXIT_INTERRUPTED,
    }
}

/// Prints an output or an error, and returns the exit code.
fn report(result: Result<String, String>, io: &Io) -> u8 {
    match &result {
        Ok(text) => io.print(text),
        Err(why) => io.complain(&format!("{why}\n")),
    }
    u8::from(result.is_err())
}

/// Runs a line that is not for etcdctl, etcdutl or kubectl, and returns its exit code.
fn run_utility(line: &Line, io: &Io) -> Option<u8> {
    let words = line.words.iter().map(|word| String::from_utf8_lossy(word).into_owned());
    let words: Vec<String> = words.collect();
    match &*words {
        _ if line.is_named => return None,
        [] => return Some(0),
        _ => {}
    }
    let (members, is_node) = (io.members(), io.page().is_in_browser);
    if is_node && let Some(answer) = files::with(|files| node_status::run(files, &members, &words))
    {
        return Some(report(answer, io));
    }
    let before = files::with(|files| Manifests::of(files));
    let outcome = files::with(|files| utilities::run(files, &words))?;
    kubelet::react(&before, outcome == Ok(Outcome::RestartsKubelet), io);
    Some(match outcome {
        Ok(Outcome::Printed(text)) => report(Ok(text), io),
        Ok(Outcome::FoundNothing) => 1,
        Ok(Outcome::EditsManifest(path)) => {
            io.edit_manifest(&path);
            0
        }
        Ok(Outcome::RestartsKubelet) => 0,
        Err(why) => report(Err(why), io),
    })
}

/// The manifest at this path, or else that of etcd's static pod.
#[wasm_bindgen]
#[must_use]
pub fn manifest(path: Option<String>) -> String {
    files::with(open_node);
    let manifest = files::with(|files| {
        files.get(&path.unwrap_or_else(|| control_plane::manifest_path(files)))
    });
    String::from_utf8_lossy(&manifest.unwrap_or_default()).into_owned()
}

/// Saves a manifest of the API server. Returns whether the API server starts anew from it.
#[wasm_bindgen(js_name = saveApiServer)]
#[must_use]
pub fn save_api_server(manifest: &str, path: &str) -> bool {
    files::with(|files| {
        let before = Manifests::of(files);
        files.write(path, manifest.into());
        saved::save(files);
        Manifests::of(files).starts_api_server(&before)
    })
}

/// Saves etcd's manifest. Returns the restored database that it names, or throws an error that says
/// what a real node would do.
#[wasm_bindgen(js_name = saveManifest)]
pub fn save_manifest(manifest: &str) -> Result<Vec<u8>, JsError> {
    files::with(|files| {
        let path = control_plane::manifest_path(files);
        files.write(&path, manifest.into());
        saved::save(files);
        if path != control_plane::MANIFEST {
            let next = "etcd starts from it when it is back in /etc/kubernetes/manifests";
            return Err(JsError::new(&format!("Saved as {path}: {next}.")));
        }
        control_plane::database(files, manifest).map(Vec::from).map_err(|why| JsError::new(&why))
    })
}

/// Notes that etcd has started from the directory that the saved manifest names.
#[wasm_bindgen(js_name = noteStarted)]
pub fn note_started() {
    files::with(|files| {
        control_plane::note_started(files);
        saved::save(files);
    });
}

/// Whether the next line can be entered while the command of this line is running.
#[wasm_bindgen(js_name = runsOn)]
#[must_use]
pub fn runs_until_interrupted(line: &str) -> bool {
    parse(line)
        .is_ok_and(|line| line.program != KUBECTL && ctl::runs_until_interrupted(&line.words))
}

/// Returns the completions for the last word of a line.
#[wasm_bindgen]
pub async fn complete(line: String, io: Io) -> Vec<String> {
    let split = line::split_last(&line).filter(|(before, _)| before.program != KUBECTL);
    let Some((before, partial)) = split else { return Vec::new() };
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
