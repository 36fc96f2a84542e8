//! Runs the tests in JavaScript, file by file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::count::Counts;
use super::quote::failed;
use super::report::{Report, TimedOut};
use super::steps::{logged, logged_step, node_tests, test_files};
use super::{Prepared, timeouts};
use crate::{processor_time, root, run};

/// The tests that only long forms run. Lines that name single tests are for `tests/lib/slow.mjs`.
const SLOW: &str = "tests/slow.txt";

/// The tests whose timeouts are findings, and so get no second run.
const UNREPEATED: &str = "tests/unrepeated.txt";

/// The files of `tests/page` with a long test of their own. `browser` has all others.
const LESSONS: &[&str] = &["near_misses", "tasks", "wander"];
const CLASSROOM: &[&str] = &[
    "class",
    "class_plan",
    "course",
    "exam",
    "invite",
    "kubernetes",
    "learn",
    "model",
    "own_lessons",
    "phone",
    "practice",
    "projector",
    "rescue",
    "screen",
    "steps",
    "story",
    "terminal",
    "way_back",
];

/// The files of `tests/page` that a release needs in Firefox.
const MAIN_JOBS: &[&str] = &[
    "data",
    "firefox/quota",
    "first_steps",
    "keys",
    "login",
    "main_job",
    "terminal",
    "three_tabs",
];

/// How much of a suite runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// All but the slow tests.
    Usual,
    /// All tests, with several seeds each, from this one on.
    Long { first_seed: u64 },
}

/// Runs the files of a suite, which has the name of its step or its long test.
pub(super) fn run(suite: &str, form: Form, prepared: &Prepared) -> Report {
    let run_all = || {
        let (mut report, unrepeated) = (Report::default(), listed(UNREPEATED)?);
        for file in files(suite, form)? {
            report += run_file(suite, form, prepared, &file, &unrepeated);
        }
        Ok(report)
    };
    run_all().unwrap_or_else(Report::of_error)
}

fn run_file(
    suite: &str,
    form: Form,
    prepared: &Prepared,
    file: &Path,
    unrepeated: &[Listed],
) -> Report {
    let log = format!("{suite}/{}", file.file_prefix().unwrap_or_default().display());
    let mut command = command(suite, form, prepared, file);
    let (start, used_before) = (Instant::now(), processor_time::metered());
    let (text, result) = match form {
        Form::Usual => logged_step(&log, &mut command, str::to_owned),
        Form::Long { .. } => logged(&log, &mut command, str::to_owned),
    };
    let counts = Counts::of_node(&text);
    let used = run::processor_note(processor_time::metered() - used_before);
    run::step(&format!("{} s", start.elapsed().as_secs()), &format!("{log}: {counts}{used}"));
    let result = result.and_then(|()| ensure_titles_exist(file, &text, unrepeated));
    match result {
        // The tests of a file may build on each other, so all of them run again.
        Err(error) if may_repeat(file, &text, unrepeated) => {
            let titles = Vec::from_iter(failed(&text).iter().map(|test| test.name));
            let name = format!("{}: {}", root::relative(file), titles.join("; "));
            let (error, count) = (format!("{error:#}"), Counts::of_node);
            let timed_out = vec![TimedOut { name, error, command, log, count }];
            Report { timed_out, ..Report::default() }
        }
        result => (counts, result).into(),
    }
}

fn command(suite: &str, form: Form, prepared: &Prepared, file: &Path) -> Command {
    let mut node = node_tests(prepared, &[file.to_owned()]);
    node.env("KVORUM_BROWSER", if suite.starts_with("firefox") { "firefox" } else { "chromium" });
    match form {
        Form::Usual => node.env("KVORUM_LONG", "0"),
        Form::Long { first_seed } => {
            node.env("KVORUM_LONG", "1").env("KVORUM_TEST_SEED", first_seed.to_string())
        }
    };
    node
}

/// Whether a file that has failed with this report gets a second run.
fn may_repeat(file: &Path, report: &str, unrepeated: &[Listed]) -> bool {
    let is_listed = |title: &str| unrepeated.iter().any(|line| line.names(file, title));
    // A report without its summary is from a run that hung.
    let has_ended = Counts::of_node(report).failed > 0;
    has_ended
        && ensure_titles_exist(file, report, unrepeated).is_ok()
        && timeouts::only_in_node(report)
        && !failed(report).iter().any(|test| is_listed(test.name))
}

/// Fails for a line of the list that names no test in this report, as after a change of a title.
fn ensure_titles_exist(file: &Path, report: &str, unrepeated: &[Listed]) -> Result<()> {
    for line in unrepeated.iter().filter(|line| line.file == file) {
        let mut titles = report.lines().filter_map(|it| it.strip_prefix("# Subtest: "));
        let exists = titles.any(|title| line.names(file, title));
        ensure!(exists, "{UNREPEATED}: no test begins with {:?}", line.title);
    }
    Ok(())
}

/// The test files of a suite.
pub(super) fn files(suite: &str, form: Form) -> Result<Vec<PathBuf>> {
    let dir = |name: &str| test_files(&root::path("tests").join(name));
    let page = |names: &[&str]| {
        Vec::from_iter(names.iter().map(|name| root::path(&format!("tests/page/{name}.test.mjs"))))
    };
    let page_without = |names: &[&str]| -> Result<Vec<PathBuf>> {
        let left_out = page(names);
        Ok(dir("page")?.into_iter().filter(|file| !left_out.contains(file)).collect())
    };
    let mut files = match suite {
        "browser" if form == Form::Usual => dir("page")?,
        "browser" => page_without(&[LESSONS, CLASSROOM].concat())?,
        "classroom" => page(CLASSROOM),
        "lessons" => page(LESSONS),
        "firefox" => page(MAIN_JOBS),
        "firefox-all" => [dir("page/firefox")?, page_without(LESSONS)?].concat(),
        "unit" | "webkit" => dir(&format!("page/{suite}"))?,
        "edge" => dir("stores")?,
        "node" => dir("package/node")?,
        "fixtures" | "go-modules" => dir(&format!("server/{suite}"))?,
        _ => dir(suite)?,
    };
    if form == Form::Usual {
        let slow = listed(SLOW)?;
        files.retain(|file| !slow.iter().any(|line| line.file == *file && line.title.is_empty()));
    }
    Ok(files)
}

/// A line of a list of tests: `FILE`, or `FILE: the beginning of a title`.
struct Listed {
    file: PathBuf,
    title: String,
}

impl Listed {
    fn names(&self, file: &Path, title: &str) -> bool {
        // Node's report has a backslash before each `#`.
        self.file == file && title.replace("\\#", "#").starts_with(&self.title)
    }
}

fn listed(list: &str) -> Result<Vec<Listed>> {
    let text = fs::read_to_string(root::path(list));
    text.map_err(Into::into).and_then(|text| parse_list(&text)).with_context(|| list.to_owned())
}

/// Fails if a file in the list is missing.
fn parse_list(text: &str) -> Result<Vec<Listed>> {
    let parse = |line: &str| {
        let (name, title) = line.split_once(": ").unwrap_or((line, ""));
        let file = root::path("tests").join(name);
        ensure!(file.is_file(), "there is no tests/{name}");
        Ok(Listed { file, title: title.into() })
    };
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::{Form, ensure_titles_exist, files, may_repeat, parse_list, root};

    #[test]
    fn the_long_forms_of_the_page_have_each_file_once() {
        let long = |suite| files(suite, Form::Long { first_seed: 1 }).unwrap();
        let mut all = ["browser", "classroom", "lessons"].map(long).concat();
        all.sort();
        assert_eq!(all, super::test_files(&root::path("tests/page")).unwrap());
        assert!(files("browser", Form::Usual).unwrap().len() < all.len());
        assert!(long("firefox").iter().all(|file| file.is_file()));
    }

    #[test]
    fn a_list_names_only_files_that_exist() {
        assert_eq!(parse_list("# why\n\npage/keys.test.mjs: a test\n").unwrap().len(), 1);
        assert!(parse_list("page/missing.test.mjs: a test").is_err());
    }

    #[test]
    fn a_listed_title_must_be_in_the_report() {
        let file = root::path("tests/page/keys.test.mjs");
        let check =
            |list| ensure_titles_exist(&file, "# Subtest: a b\n", &parse_list(list).unwrap());
        assert!(check("page/keys.test.mjs: a\npage/data.test.mjs: c").is_ok());
        assert!(check("page/keys.test.mjs: b").is_err());
    }

    #[test]
    fn a_listed_test_is_not_repeated() {
        let failure = "# Subtest: another\n# Subtest: kill \\# 1\n\
                       not ok 2 - kill \\# 1\n  ---\n  name: 'TimeoutError'\n  ...\n";
        let (report, file) = (
            format!("{failure}# the file has run to its end\n# fail 1\n"),
            root::path("tests/page/keys.test.mjs"),
        );
        let is_repeated = |list| may_repeat(&file, &report, &parse_list(list).unwrap());
        assert!(is_repeated("page/killed.test.mjs\npage/keys.test.mjs: another"));
        assert!(!is_repeated("page/keys.test.mjs") && !is_repeated("page/keys.test.mjs: kill # 1"));
        assert!(!is_repeated("page/keys.test.mjs: its former title"));
        assert!(!may_repeat(&file, &report.replace("# fail 1", ""), &[]), "the run has hung");
    }
}
