//! Passes `kubectl` and `curl` to the model of Kubernetes, while a lesson runs one.

use std::pin::pin;

use futures_util::future::{Either, select};
use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::io::Io;
use crate::line::{KUBECTL, Line};
use crate::{EXIT_INTERRUPTED, files, yaml};

/// The most bytes of a manifest.
const MANIFEST_BYTES: usize = 1024 * 1024;

#[wasm_bindgen]
extern "C" {
    /// The running model, from `web/assets/kubernetes.js`.
    pub(crate) type Model;

    /// Resolves to the file that a command line reads, if it reads one.
    #[wasm_bindgen(method, js_name = fileName)]
    fn file_name(this: &Model, words: Vec<String>) -> Promise;

    /// Runs a command line with the documents of that file in JSON. Resolves to the exit code.
    #[wasm_bindgen(method)]
    fn run(this: &Model, words: Vec<String>, documents: &str, io: &Io) -> Promise;
}

/// The end of a here-document: the lines after a command, which are its standard input.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Delimiter {
    word: String,
    /// Whether a shell would leave `$` and the like in those lines as they are.
    is_quoted: bool,
}

/// Splits `kubectl … <<EOF` and `cat <<EOF | kubectl …` into the command and the delimiter.
pub(crate) fn split_here_document(line: &str) -> Option<(&str, Delimiter)> {
    let (before, after) = line.split_once("<<")?;
    let (command, written) = match after.split_once('|') {
        Some((written, command)) if before.trim_start_matches(['$', ' ']).trim() == "cat" => {
            (command, written.trim())
        }
        _ => (before, after.trim()),
    };
    let word = written.trim_matches(['"', '\'']);
    let is_word = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let delimiter = Delimiter { word: word.into(), is_quoted: word != written };
    (is_word && command.trim_end().ends_with('-')).then_some((command, delimiter))
}

/// The words of a line that is for the model, with its program. `kvorum kubectl` reads etcd.
pub(crate) fn words_for_model(line: &Line) -> Option<Vec<String>> {
    let words = line.words.iter().map(|word| String::from_utf8_lossy(word).into_owned());
    match line.program {
        KUBECTL if !line.is_kvorum => Some([KUBECTL.into()].into_iter().chain(words).collect()),
        _ if !line.is_named && line.words.first()? == "curl" => Some(words.collect()),
        _ => None,
    }
}

/// Runs a command line, and returns its exit code.
pub(crate) async fn run(model: &Model, words: Vec<String>, end: Option<Delimiter>, io: &Io) -> u8 {
    let work = pin!(async {
        let name = JsFuture::from(model.file_name(words.clone())).await.ok();
        let pasted = match (&end, name.as_ref().and_then(JsValue::as_string)) {
            (None, None) => String::new(),
            (None, Some(name)) if name != "-" => read_file(&name)?,
            _ => read_input(io, end.as_ref()).await?,
        };
        let code = JsFuture::from(model.run(words, &documents(&pasted)?, io)).await;
        code.ok()
            .and_then(|code| code.as_f64())
            .ok_or("the model has failed: reload the page".into())
    });
    match select(JsFuture::from(io.interrupted()), work).await {
        Either::Left(_) => EXIT_INTERRUPTED,
        Either::Right((Ok::<_, String>(code), _)) => code as u8,
        Either::Right((Err(why), _)) => {
            io.complain(&format!("error: {why}\n"));
            1
        }
    }
}

fn read_file(name: &str) -> Result<String, String> {
    let bytes = files::with(|files| files.get(name)).ok_or_else(|| {
        format!("the path {name:?} does not exist\nHint: with `-f -` you can paste a manifest.")
    })?;
    String::from_utf8(bytes.into()).map_err(|_| format!("{name} is not text"))
}

async fn read_input(io: &Io, end: Option<&Delimiter>) -> Result<String, String> {
    let mut text = String::new();
    while let Some(line) = JsFuture::from(io.line()).await.ok().and_then(|line| line.as_string()) {
        if end.is_some_and(|end| line.trim_end() == end.word) {
            break;
        }
        text.extend([&line, "\n"]);
    }
    match end.filter(|end| !end.is_quoted && text.contains(['$', '`', '\\'])) {
        Some(Delimiter { word, .. }) => {
            Err(format!("a shell would expand $, ` and \\ in these lines: write <<'{word}'"))
        }
        None => Ok(text),
    }
}

/// The documents of a text in YAML, as a list in JSON.
fn documents(text: &str) -> Result<String, String> {
    if text.len() > MANIFEST_BYTES {
        return Err("a manifest has 1 MiB at most".into());
    }
    let fail = |why: &dyn std::fmt::Display| format!("error converting YAML to JSON: {why}");
    let parsed = yaml::parse(text.trim_start_matches('\u{feff}')).map_err(|why| fail(&why))?;
    serde_json::to_string(&parsed).map_err(|why| fail(&why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn here_documents_are_found_as_tutorials_write_them() {
        let split = |line| {
            let (command, end) = split_here_document(line)?;
            Some((command.trim(), end.word, end.is_quoted))
        };
        let found = |word: &str, is_quoted| Some(("kubectl apply -f -", word.into(), is_quoted));
        assert_eq!(split("kubectl apply -f - <<EOF"), found("EOF", false));
        assert_eq!(split("$ cat << 'END' | kubectl apply -f -"), found("END", true));
        assert_eq!([split("put a '<<b'"), split("cat <<EOF > a.yaml")], [None, None]);
    }

    #[test]
    fn manifests_become_json() {
        assert_eq!(
            documents("\u{feff}a: [1]\r\n---\r\nb: c\r\n").unwrap(),
            r#"[{"a":[1]},{"b":"c"}]"#
        );
        assert!(documents("a: [").unwrap_err().contains("line 2"));
    }
}
