//! Joins the files of a first visit, because each request costs a round trip.

use anyhow::{Context, Result};

use super::package::joined::Joined;
use super::site::Files;

/// The script of a member's Worker. The modules that it imports stay in the site, because Node and
/// the pages of earlier builds load them by their names.
const WORKER: &str = "browser.js";

/// The page's style sheet, which consists of imports.
pub(super) const STYLES: &str = "page.css";

pub(super) fn first_load(files: &mut Files) -> Result<()> {
    let script = format!("const $modules = {{}};\n{}", Joined::new(files, WORKER)?.text);
    files.insert(WORKER.into(), script.into_bytes());
    let (list, mut styles) = (String::from_utf8(files[STYLES].clone())?, Vec::new());
    for name in list.lines().filter_map(|it| it.strip_prefix("@import \"")?.strip_suffix("\";")) {
        styles.extend(files.get(name).with_context(|| format!("{STYLES} needs {name}"))?);
        // The manual uses `style.css` too.
        if name.starts_with("assets/") {
            files.remove(name);
        }
    }
    files.insert(STYLES.into(), styles);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Files, first_load};

    #[test]
    fn a_worker_and_the_styles_are_one_file_each() {
        let mut files = Files::from(
            [
                ("browser.js", "import * as wasm from './glue.js';\nwasm.default();\n"),
                ("glue.js", "function init() {}\nexport { init as default };\n"),
                ("page.css", "/* c */\n@import \"style.css\";\n@import \"assets/a.css\";\n"),
                ("style.css", "b {}\n"),
                ("assets/a.css", "a {}\n"),
            ]
            .map(|(name, text)| (name.into(), text.into())),
        );
        first_load(&mut files).unwrap();
        assert_eq!(
            Vec::from_iter(files.keys()),
            ["browser.js", "glue.js", "page.css", "style.css"]
        );
        assert_eq!(files["page.css"], b"b {}\na {}\n");
        let script = str::from_utf8(&files["browser.js"]).unwrap();
        assert!(script.contains("exports.default = init;\n"), "{script}");
        assert!(script.ends_with("const wasm = $modules['glue.js'];\nwasm.default();\n}\n"));
    }
}
