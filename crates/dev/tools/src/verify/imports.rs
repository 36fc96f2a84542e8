//! Checks that each relative import of a script names a file of the checkout, or a module that the
//! build generates.

use std::fs;

use anyhow::Result;

use super::{fail_if_any, lines};
use crate::packaging::{generated, link};
use crate::root;

/// The beginnings of the lines that end an import or export statement.
const STATEMENTS: [&str; 3] = ["import ", "export ", "} from "];

pub(super) fn check() -> Result<()> {
    let mut findings = Vec::new();
    for path in lines::files()? {
        if link::is_script(&path) || path.ends_with(".d.ts") {
            // Skip unreadable files: git still lists a deleted file until the deletion is staged.
            if let Ok(text) = fs::read_to_string(root::path(&path)) {
                findings.extend(findings_in(&path, &text, |file| root::path(file).is_file()));
            }
        }
    }
    fail_if_any(findings)
}

fn findings_in(path: &str, text: &str, exists: impl Fn(&str) -> bool) -> Vec<String> {
    let mut findings = Vec::new();
    let mut is_template = false;
    for (number, line) in (1..).zip(text.lines()) {
        let is_statement = !is_template && STATEMENTS.iter().any(|start| line.starts_with(start));
        is_template ^= line.matches('`').count() % 2 == 1;
        // The other paths in tests belong to the programs that they write.
        if path.starts_with("tests/") && !is_statement {
            continue;
        }
        for reference in link::references(line) {
            let target = link::resolve(path, &line[reference.range]);
            let is_type = reference.is_comment || path.ends_with(".d.ts");
            let declarations = format!("{}.d.ts", target.trim_end_matches(".js"));
            if !(exists(&target)
                || generated::is_module(&target)
                || is_type && exists(&declarations))
            {
                findings.push(format!("{path}:{number}: there is no {target}"));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::findings_in;

    #[test]
    fn only_files_modules_and_declared_types_may_be_imported() {
        let exists = |file: &str| ["worker/a.js", "worker/types.d.ts"].contains(&file);
        let count = |text| findings_in("worker/b/c.js", text, exists).len();
        assert_eq!(count("import { a } from '../a.js';"), 0);
        assert_eq!(count("await import('./a.js');"), 1);
        assert_eq!(count("import m from '../package/generated/kvorum_tabs_bg.wasm';"), 0);
        assert_eq!(count("import m from '../package/generated/other_bg.wasm';"), 1);
        assert_eq!(count("/** @type {import('../types.js').T} */"), 0);
        assert_eq!(count("import { T } from '../types.js';"), 1);
    }
}
