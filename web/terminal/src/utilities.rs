//! The few programs beside etcdctl that a backup and a restore need: they show and change files.

use crate::control_plane::{self, API_SERVER_MANIFEST, MANIFEST};
use crate::files::{self, Files, HOME, absolute};
use crate::kubelet::API_SERVER_HINT;
use crate::options::Options;
use crate::{file_changes, grep, origins, static_pods};

/// The most bytes of a file that are shown.
const SHOWN_BYTES: usize = 64 * 1024;

const NO_WATCH: &str = "no program is repeated here.\nHint: run it without `watch`.";

/// What a utility has done.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Printed(String),
    /// `grep` has found no line.
    FoundNothing,
    /// The terminal is to open the manifest at this path in its editor.
    EditsManifest(String),
    /// The kubelet is to look at the manifests again.
    RestartsKubelet,
}

/// Runs a line that begins with a utility; `None` for any other line.
pub(crate) fn run(files: &mut Files, words: &[String]) -> Option<Result<Outcome, String>> {
    let (program, rest) = words.split_first()?;
    let parse = |known| {
        let options = Options::parse(rest, known)?;
        let is_pattern = |path: &&str| path.contains(['*', '?']);
        // The first operand of grep is no path.
        match options.operands.iter().skip(usize::from(program == "grep")).any(is_pattern) {
            true => {
                Err("* and ? are not expanded here: name each file, or its directory".to_owned())
            }
            false => Ok(options),
        }
    };
    let has = |word: &str| rest.iter().any(|other| other == word);
    let nothing = || Outcome::Printed(String::new());
    let outcome = match &**program {
        "ls" => parse("laAh1").and_then(|options| list(files, &options)),
        "cat" | "less" | "more" => parse("").and_then(|options| {
            let texts = operands(&options)?.iter().map(|path| text(files, path));
            texts.collect::<Result<_, _>>().map(Outcome::Printed)
        }),
        "grep" => parse(grep::OPTIONS)
            .and_then(|options| grep::run(&options, |path| text(files, path)))
            .map(|found| found.map_or(Outcome::FoundNothing, Outcome::Printed)),
        "rm" => parse("rRf").and_then(|options| {
            operands(&options)?.iter().try_for_each(|path| remove(files, path, &options))?;
            Ok(Outcome::Printed(String::new()))
        }),
        "pwd" => parse("").map(|_| Outcome::Printed(files::working_directory() + "\n")),
        "cd" => parse("").and_then(|options| change_directory(files, &options)).map(|()| nothing()),
        "echo" => match rest.first().map(String::as_str) {
            Some(option @ ("-n" | "-e" | "-E")) => {
                Err(format!("{option} is not known here: leave it out"))
            }
            _ => Ok(Outcome::Printed(rest.join(" ") + "\n")),
        },
        "vi" | "vim" | "nano" if matches!(rest, [path] if is_manifest(files, path)) => {
            text(files, &rest[0]).map(|_| Outcome::EditsManifest(absolute(&rest[0])))
        }
        "mv" | "cp" => file_changes::copy(files, rest, program == "mv").map(|()| nothing()),
        "sed" => file_changes::substitute(files, rest).map(|()| nothing()),
        "fingerprint" if let [path] = rest => {
            files.read(path).map(|contents| Outcome::Printed(origins::fingerprint(&contents)))
        }
        "static-pods" => Ok(Outcome::Printed(static_pods::report(files) + "\n")),
        "data-directory" => {
            static_pods::etcd_directory(files).map(|dir| Outcome::Printed(dir + "\n"))
        }
        "watch" if repeats_program(rest) => Err(NO_WATCH.into()),
        "systemctl" | "service" if has("kube-apiserver") || has("kube-apiserver.service") => {
            Err(format!("Unit kube-apiserver.service not found.\n{API_SERVER_HINT}"))
        }
        "systemctl" | "service" if has("etcd") || has("etcd.service") => Err(format!(
            "Unit etcd.service not found.\nHint: etcd is a static pod. It restarts when {MANIFEST} \
             names a restored directory."
        )),
        "systemctl" | "service" if has("restart") || has("start") => Ok(Outcome::RestartsKubelet),
        "systemctl" if has("daemon-reload") => Ok(nothing()),
        "alias" if rest == ["k=kubectl"] => Ok(nothing()),
        "mkdir" | "chown" | "chmod" | "ssh" | "su" | "exit" => Ok(Outcome::Printed(format!(
            "Note: {program} does nothing here. You are root on the control plane node, and \
             directories are created as needed.\n"
        ))),
        _ => Err(refusal(program)?),
    };
    Some(outcome.map_err(|why| format!("{program}: {why}")))
}

/// Why a program that tutorials use is not here; `None` if it is not one of them.
fn refusal(program: &str) -> Option<String> {
    Some(match program {
        "vi" | "vim" | "nano" => {
            format!("only this works here: vi {MANIFEST}, or {API_SERVER_MANIFEST}")
        }
        "head" | "tail" | "wc" => format!("write cat FILE | {program}"),
        "journalctl" | "dmesg" => "`endpoint health --cluster` says what fails here".into(),
        "kubeadm" | "kubelet" => "only kubectl, etcdctl and etcdutl are on this node".into(),
        "alias" | "time" | "which" | "for" | "source" | "bash" | "sh" => {
            "there is no shell here: enter etcdctl and etcdutl by their names".into()
        }
        "systemctl" | "service" | "crictl" | "ps" | "pkill" => {
            format!("only etcd runs here; it restarts when {MANIFEST} is saved")
        }
        "etcd" | "kvorum" | "docker" | "curl" | "wget" | "tar" | "apt" | "apt-get" | "brew" => {
            "this is not needed here: the cluster runs already, and etcdctl reaches it".into()
        }
        _ if program.starts_with("kub") => "command not found; did you mean kubectl?".into(),
        _ if program.starts_with("etc") || program.starts_with("ect") => {
            "command not found; did you mean etcdctl or etcdutl?".into()
        }
        _ => return None,
    })
}

/// Whether the words after `watch` are a command for the shell's watch, and no keys for etcdctl's.
fn repeats_program(words: &[String]) -> bool {
    let line = words.join(" ");
    ["crictl ", "docker ps", "kubectl get"].iter().any(|command| line.contains(command))
}

fn is_manifest(files: &Files, path: &str) -> bool {
    let path = absolute(path);
    path == control_plane::manifest_path(files) || path.ends_with("/kube-apiserver.yaml")
}

fn change_directory(files: &Files, options: &Options<'_>) -> Result<(), String> {
    let path = match *options.operands {
        [] => HOME,
        ["-"] => return Err("- is not known here: name the directory".into()),
        [path] => path,
        _ => return Err("too many arguments".into()),
    };
    if files.get(path).is_some() {
        return Err(format!("{path}: Not a directory"));
    } else if !files.is_directory(path) {
        return Err(missing(path) + "\nHint: a directory exists here once there is a file in it.");
    }
    files::enter(path);
    Ok(())
}

fn operands<'a>(options: &'a Options<'_>) -> Result<&'a [&'a str], String> {
    Some(&*options.operands).filter(|paths| !paths.is_empty()).ok_or_else(|| "name a file".into())
}

fn missing(path: &str) -> String {
    format!("{path}: No such file or directory")
}

/// Lists one name in each line, with `-l` after its size.
fn list(files: &Files, options: &Options<'_>) -> Result<Outcome, String> {
    let line = |name: &str, path: &str| match files.get(path).map(|file| file.len() as u64) {
        _ if !options.has('l') => format!("{name}\n"),
        Some(bytes) if options.has('h') => format!("{:>9} {name}\n", units::progress::size(bytes)),
        bytes => format!("{:>9} {name}\n", bytes.map_or("-".into(), |bytes| bytes.to_string())),
    };
    let is_shown = |name: &&str| !name.starts_with('.') || options.has('a') || options.has('A');
    let listing = |path: &&str| match files.list(path).into_iter().filter(is_shown) {
        _ if files.get(path).is_some() => Ok(line(path, path)),
        _ if !files.is_directory(path) => Err(missing(path)),
        names => Ok(names.map(|name| line(name, &format!("{path}/{name}"))).collect::<String>()),
    };
    operands(options)
        .unwrap_or(&["."])
        .iter()
        .map(listing)
        .collect::<Result<_, _>>()
        .map(Outcome::Printed)
}

fn text(files: &Files, path: &str) -> Result<String, String> {
    let bytes = files.get(path).ok_or_else(|| match files.is_directory(path) {
        true => format!("{path}: Is a directory"),
        false => missing(path),
    })?;
    let text = str::from_utf8(&bytes).ok().filter(|text| text.len() <= SHOWN_BYTES);
    text.map(Into::into).ok_or(format!("{path} is not text: try etcdutl snapshot status {path}"))
}

fn remove(files: &mut Files, path: &str, options: &Options<'_>) -> Result<(), String> {
    if control_plane::is_own(path) {
        return Err(format!(
            "{path} belongs to the node: keep it, and restore into a new directory"
        ));
    } else if files.is_directory(path) && !options.has('r') && !options.has('R') {
        return Err(format!("{path}: Is a directory"));
    } else if !files.is_directory(path) && files.get(path).is_none() && !options.has('f') {
        return Err(missing(path));
    }
    files.remove(path);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relative_to_the_working_directory() {
        let mut files = Files::default();
        control_plane::install(&mut files);
        let mut run = |line: &str| run(&mut files, &shlex::split(line).unwrap()).unwrap();
        let printed = |text: &str| Ok(Outcome::Printed(text.into()));
        for line in ["cd /etc/kubernetes", "cd manifests/", "mv *.yaml ~", "mv ~/etcd.yaml ."] {
            assert_eq!(run(line), printed(""), "{line}");
        }
        assert_eq!(run("vi etcd.yaml"), Ok(Outcome::EditsManifest(MANIFEST.into())));
        for line in ["cd nowhere", "cd etcd.yaml", "cd -", "cd / /"] {
            assert!(run(line).is_err(), "{line}");
        }
        assert_eq!(run("pwd"), printed("/etc/kubernetes/manifests\n"));
        let unseen = files::at_home(async { absolute("a") });
        assert_eq!(futures_util::FutureExt::now_or_never(unseen).unwrap(), "/root/a");
        assert_eq!(run("ls"), printed("etcd.yaml\n"));
        assert_eq!((run("cd ../../.."), run("pwd")), (printed(""), printed("/\n")));
        assert_eq!((run("cd"), run("ls")), (printed(""), printed("kube-apiserver.yaml\n")));
    }

    #[test]
    fn files_of_the_node_are_shown_and_kept() {
        let mut files = Files::default();
        control_plane::install(&mut files);
        let mut run = |line: &str| run(&mut files, &shlex::split(line).unwrap());
        let printed = |text: &str| Some(Ok(Outcome::Printed(text.into())));
        assert_eq!(run("ls -1 /etc/kubernetes/"), printed("manifests/\npki/\n"));
        assert_eq!(run("ls"), printed(""));
        let flag = printed("    - --data-dir=/var/lib/etcd\n");
        assert_eq!(run(&format!("grep -- --data-dir {MANIFEST}")), flag);
        assert_eq!(run(&format!("grep -E 'none|data-dir' {MANIFEST}")), flag);
        assert!(run(&format!("grep '^a' {MANIFEST}")).unwrap().is_err());
        assert_eq!(
            run(&format!("vi {MANIFEST}")),
            Some(Ok(Outcome::EditsManifest(MANIFEST.into())))
        );
        assert_eq!(run("cat /etc"), Some(Err("cat: /etc: Is a directory".into())));
        assert!(run("rm -rf /var/lib").unwrap().is_err() && run("ls /mnt").unwrap().is_err());
        assert_eq!((run("rm -rf /var/lib/etcd-new"), run("get ls")), (printed(""), None));
        assert_eq!(run("ls -l /var/lib/etcd/member/snap"), printed("        0 db\n"));
        assert_eq!((run("pwd"), run("echo a  b")), (printed("/root\n"), printed("a b\n")));
        assert!(run("kubeclt get pods").unwrap().unwrap_err().contains("did you mean kubectl"));
        for line in ["watch crictl ps", "watch -n 1 'crictl ps | grep etcd'"] {
            assert!(run(line).unwrap().unwrap_err().ends_with(NO_WATCH), "{line}");
        }
        assert_eq!(run("watch a b"), None);
        let restart = run("systemctl restart kube-apiserver");
        assert!(restart.unwrap().unwrap_err().ends_with(API_SERVER_HINT));
        assert!(run("service etcd restart").unwrap().unwrap_err().contains("static pod"));
        assert_eq!(
            run("fingerprint /var/lib/etcd/member/snap/db"),
            printed(&origins::fingerprint(b""))
        );
        assert_eq!(run(&format!("mv {MANIFEST} /tmp/")), printed(""));
        assert_eq!(
            run("vi /tmp/etcd.yaml"),
            Some(Ok(Outcome::EditsManifest("/tmp/etcd.yaml".into())))
        );
        for line in [
            "ls -R",
            "cat -n /etc",
            "rm -i a",
            "rm a",
            "rm -f /tmp/*",
            "rm /opt",
            "echo -e a",
            "pwd -P",
        ] {
            assert!(run(line).unwrap().is_err(), "{line}");
        }
    }
}
