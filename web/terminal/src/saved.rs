//! Keeps the terminal's files and its working directory in the tab's session storage, so that a
//! lesson goes on after a reload.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use wasm_bindgen::prelude::*;

use crate::files::{self, Files};

/// The first line of the saved text if a file is missing in it. A task then begins again.
const PARTIAL: &str = "partial\n";

/// The first word of the line with the working directory. It is not valid base64.
const WORKING: &str = "cd";

/// The most bytes of files that are kept. Browsers allow a site about 5 MB of text.
const BYTES_MAX: usize = 2 << 20;

#[wasm_bindgen(js_namespace = sessionStorage)]
extern "C" {
    #[wasm_bindgen(catch, js_name = getItem)]
    fn get_item(name: &str) -> Result<Option<String>, JsValue>;

    #[wasm_bindgen(catch, js_name = setItem)]
    fn set_item(name: &str, text: &str) -> Result<(), JsValue>;
}

/// The name of the item, as the page has set it. The page removes the item at a logout.
fn storage_key() -> String {
    let named = js_sys::Reflect::get(&js_sys::global(), &"kvorumTerminalFiles".into());
    named.ok().and_then(|name| name.as_string()).unwrap_or_else(|| "kvorum/terminal-files".into())
}

/// Adds the files from before a reload, if there are no files yet.
pub(crate) fn load(files: &mut Files) {
    if files.iter().next().is_none() {
        decode(&get_item(&storage_key()).ok().flatten().unwrap_or_default(), files);
    }
}

pub(crate) fn save(files: &Files) {
    // A browser that refuses loses the files at a reload, and must not bring older ones back.
    let key = storage_key();
    let _ = set_item(&key, &encode(files)).or_else(|_| set_item(&key, PARTIAL));
}

/// A line for each file that fits, the small ones first: its path and its content, in base64.
/// The working directory follows.
fn encode(files: &Files) -> String {
    let (mut all, mut bytes): (Vec<_>, _) = (files.iter().collect(), 0);
    all.sort_by_key(|(_, content)| content.len());
    let fitting = all.into_iter().take_while(|(_, content)| {
        bytes += content.len();
        bytes <= BYTES_MAX
    });
    let line = |(path, content)| [STANDARD.encode(path), STANDARD.encode(content)].join(" ");
    let mut lines = Vec::from_iter(fitting.map(line));
    lines.push([WORKING, &STANDARD.encode(files::working_directory())].join(" "));
    [if bytes > BYTES_MAX { PARTIAL } else { "" }, &lines.join("\n")].concat()
}

fn decode(text: &str, files: &mut Files) {
    for (path, content) in text.lines().filter_map(|line| line.split_once(' ')) {
        let Ok(content) = STANDARD.decode(content) else { continue };
        if path == WORKING {
            files::enter(&String::from_utf8_lossy(&content));
        } else if let Ok(path) = STANDARD.decode(path) {
            files.write(&String::from_utf8_lossy(&path), content);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_working_directory_comes_back() {
        files::enter("/a b");
        let text = encode(&Files::default());
        files::enter(files::HOME);
        decode(&text, &mut Files::default());
        assert_eq!(files::enter(files::HOME), "/a b");
    }

    #[test]
    fn the_files_that_fit_come_back() {
        let (mut files, mut loaded) = (Files::default(), Files::default());
        files.write("/a b.db", vec![0xff]);
        files.write("/empty", Vec::new());
        assert!(!encode(&files).starts_with(PARTIAL));
        files.write("/large.db", vec![0; BYTES_MAX]);
        assert!(encode(&files).starts_with(PARTIAL));
        decode(&encode(&files), &mut loaded);
        assert_eq!(
            (loaded.list("/"), loaded.get("/a b.db")),
            (vec!["a b.db", "empty"], Some(vec![0xff].into()))
        );
    }
}
