//! The few programs beside etcdctl that a backup and a restore need: they show and remove files.

use crate::control_plane::{self, MANIFEST};
use crate::files::{Files, absolute};

/// The most bytes of a file that are shown.
const SHOWN_BYTES: usize = 64 * 1024;

/// What a utility has done.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Printed(String),
    /// The terminal is to open the manifest of etcd's pod in its editor.
    EditsManifest,
}

/// Runs a line that begins with a utility; `None` for any other line. Options are ignored.
pub(crate) fn run(files: &mut Files, words: &[String]) -> Option<Result<Outcome, String>> {
    let (program, rest) = words.split_first()?;
    let operands: Vec<&str> =
        rest.iter().map(String::as_str).filter(|word| !word.starts_with('-')).collect();
    let printed = match (&**program, &*operands) {
        ("ls", []) => list(files, "."),
        ("ls", paths) => paths.iter().map(|path| list(files, path)).collect(),
        ("cat", paths) => paths.iter().map(|path| text(files, path)).collect(),
        // The pattern is often a flag of etcd, and begins with a dash.
        ("grep", [.., path]) if rest.len() > 1 => {
            text(files, path).and_then(|text| grep(&rest[rest.len() - 2], &text))
        }
        ("grep", _) => Err("write grep TEXT FILE".into()),
        ("rm", paths) => paths.iter().map(|path| remove(files, path)).collect(),
        ("vi" | "vim" | "nano", [path]) if absolute(path) == MANIFEST => {
            return Some(text(files, path).map(|_| Outcome::EditsManifest));
        }
        ("vi" | "vim" | "nano" | "sed", _) => Err(format!("only this works here: vi {MANIFEST}")),
        ("chown" | "chmod" | "mkdir" | "cd" | "ssh" | "su", _) => Err(
            "this is not needed here: you are root in /root, and directories are created as needed"
                .into(),
        ),
        ("mv" | "cp", _) => {
            Err("restore into a new directory, and name that in the manifest".into())
        }
        ("kubectl" | "systemctl" | "crictl", _) => {
            Err(format!("only etcd runs here; it restarts when {MANIFEST} is saved"))
        }
        _ => return None,
    };
    Some(printed.map(Outcome::Printed).map_err(|why| format!("{program}: {why}")))
}

/// The lines that contain one of the texts that `|` divides.
fn grep(pattern: &str, text: &str) -> Result<String, String> {
    let pattern = pattern.replace("\\|", "|");
    if pattern.contains(['*', '+', '?', '^', '$', '(', '[', '\\']) {
        return Err("only plain texts are searched here, such as 'cert|key'".into());
    }
    let has_text = |line: &&str| pattern.split('|').any(|text| line.contains(text));
    Ok(text.split_inclusive('\n').filter(has_text).collect())
}

fn missing(path: &str) -> String {
    format!("{path}: No such file or directory")
}

fn list(files: &Files, path: &str) -> Result<String, String> {
    let names = files.list(path);
    match files.get(path) {
        Some(_) => Ok(format!("{path}\n")),
        None if names.is_empty() && absolute(path) != absolute(".") => Err(missing(path)),
        None => Ok(names.iter().flat_map(|name| [name, "\n"]).collect()),
    }
}

fn text(files: &Files, path: &str) -> Result<String, String> {
    let bytes = files.get(path).ok_or_else(|| match files.list(path).is_empty() {
        true => missing(path),
        false => format!("{path}: Is a directory"),
    })?;
    let text = str::from_utf8(&bytes).ok().filter(|text| text.len() <= SHOWN_BYTES);
    text.map(Into::into).ok_or(format!("{path} is not text: try etcdutl snapshot status {path}"))
}

fn remove(files: &mut Files, path: &str) -> Result<String, String> {
    if control_plane::is_own(path) {
        return Err(format!(
            "{path} belongs to the node: keep it, and restore into a new directory"
        ));
    }
    files.remove(path);
    Ok(String::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_node_are_shown_and_kept() {
        let mut files = Files::default();
        control_plane::install(&mut files);
        let mut run = |line: &str| run(&mut files, &shlex::split(line).unwrap());
        let printed = |text: &str| Some(Ok(Outcome::Printed(text.into())));
        assert_eq!(run("ls -l /etc/kubernetes/"), printed("manifests/\npki/\n"));
        assert_eq!(run("ls"), printed(""));
        let flag = printed("    - --data-dir=/var/lib/etcd\n");
        assert_eq!(run(&format!("grep -- --data-dir {MANIFEST}")), flag);
        assert_eq!(run(&format!("grep -E 'none|data-dir' {MANIFEST}")), flag);
        assert!(run(&format!("grep '^a' {MANIFEST}")).unwrap().is_err());
        assert_eq!(run(&format!("vi {MANIFEST}")), Some(Ok(Outcome::EditsManifest)));
        assert_eq!(run("cat /etc"), Some(Err("cat: /etc: Is a directory".into())));
        assert!(run("rm -rf /var/lib").unwrap().is_err() && run("ls /opt").unwrap().is_err());
        assert_eq!((run("rm -rf /var/lib/etcd-new"), run("get ls")), (printed(""), None));
    }
}
