//! Builds the simulator with the deliberate bugs (*mutants*) in `crates/dev/sim/mutants.txt`, and
//! checks that it detects each.
//!
//! The sources are copied to `target/mutants` and patched with all mutants, so one build is enough.
//! An environment variable selects the active mutant at run time.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, anyhow, bail, ensure};

use crate::copies::{SourceCopy, modified};
use crate::{compile, root, run};

const MUTANTS_FILE: &str = "crates/dev/sim/mutants.txt";

/// The first seed that detects each mutant, and its name. A seed that is out of date costs time.
const SEEDS_FILE: &str = "tests/mutant-seeds.txt";

/// Seeds, by the names of mutants.
type Seeds = BTreeMap<String, String>;

/// The variable that names the mutant of a run.
const ENV_VAR: &str = "KVORUM_MUTANT";

/// A deliberate bug.
#[derive(Debug, PartialEq)]
struct Mutant {
    name: String,
    /// The number of seeds within which the simulator must detect it.
    within: u64,
    /// Words of the failure by which it must be detected. Without them, any violation counts.
    by: Option<String>,
    edits: Vec<Edit>,
}

/// A replacement of consecutive lines in a file.
#[derive(Debug, Default, PartialEq)]
struct Edit {
    file: String,
    /// The existing lines, without indentation.
    old: Vec<String>,
    new: Vec<String>,
}

/// For `cargo xtask verify`: checks that all mutants apply.
pub(crate) fn check() -> Result<()> {
    let mutants = read()?;
    for (mutant, edit) in mutants.iter().flat_map(|m| m.edits.iter().map(move |edit| (m, edit))) {
        let text = fs::read_to_string(root::path(&edit.file)).with_context(|| edit.file.clone())?;
        apply(&text, edit, "").with_context(|| format!("`{}`: {}", mutant.name, edit.file))?;
    }
    Ok(())
}

/// Checks that the simulator detects each faulty host and each mutant whose name contains `filter`.
/// It tries the recorded seed first, searches from seed 0 on, and records the seeds that it finds,
/// unless it `keeps_seeds`.
pub(crate) fn run(filter: &str, keeps_seeds: bool) -> Result<()> {
    run::run(run::command(compile::program("vopr")?).args(["mutants", filter]))?;
    let (mutants, mut seeds) = (read()?, read_seeds()?);
    run::run(copy(&mutants)?.cargo().args(["build", "--bin=vopr", "--example=features"]))?;
    // The next build of the real simulator replaces the program.
    let program = root::target().join("mutants/vopr");
    fs::copy(root::target().join("debug/vopr"), &program).context("cannot copy vopr")?;
    let mut failed = Vec::new();
    for Mutant { name, within, by, .. } in mutants.iter().filter(|it| it.name.contains(filter)) {
        let mut vopr = run::command(&program);
        vopr.args(["notice", name, "within", &within.to_string()]).env(ENV_VAR, name);
        vopr.args(by.iter().flat_map(|words| ["by", words]));
        vopr.args(seeds.get(name).iter().flat_map(|seed| ["first", seed]));
        let output = vopr.output().context("cannot start vopr")?;
        let printed = String::from_utf8_lossy(&output.stdout);
        print!("{printed}");
        let seed = printed.split(": noticed at seed ").nth(1).and_then(|it| it.split(' ').next());
        match seed.filter(|_| output.status.success()) {
            Some(seed) => drop(seeds.insert(name.clone(), seed.into())),
            None => failed.push(name.as_str()),
        }
    }
    let line = |mutant: &Mutant| Some(format!("{} {}\n", seeds.get(&mutant.name)?, mutant.name));
    if !keeps_seeds {
        fs::write(root::path(SEEDS_FILE), mutants.iter().filter_map(line).collect::<String>())?;
    }
    ensure!(failed.is_empty(), "not detected: {}", failed.join("; "));
    Ok(())
}

fn read_seeds() -> Result<Seeds> {
    let text = fs::read_to_string(root::path(SEEDS_FILE)).context(SEEDS_FILE)?;
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    Ok(pairs.map(|(seed, name)| (name.into(), seed.into())).collect())
}

fn read() -> Result<Vec<Mutant>> {
    parse(&fs::read_to_string(root::path(MUTANTS_FILE))?).with_context(|| MUTANTS_FILE)
}

fn parse(text: &str) -> Result<Vec<Mutant>> {
    let mut mutants: Vec<Mutant> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(title) = line.strip_prefix("== ") {
            let (title, by) = title
                .split_once(", by ")
                .map_or((title, None), |(title, words)| (title, Some(words.into())));
            let (name, within) =
                title.split_once(", within ").context("a title lacks `within N`")?;
            let within = within.parse().with_context(|| format!("the seeds of {name}"))?;
            mutants.push(Mutant { name: name.into(), within, by, edits: Vec::new() });
            continue;
        }
        let edits = &mut mutants.last_mut().context("a change before the first title")?.edits;
        let (kind, rest) = line.split_at(1);
        if !matches!(kind, " " | "-" | "+") {
            edits.push(Edit { file: line.into(), ..Edit::default() });
            continue;
        }
        let edit = edits.last_mut().with_context(|| format!("no file is named before: {line}"))?;
        if kind != "+" {
            edit.old.push(rest.trim().into());
        }
        if kind != "-" {
            edit.new.push(rest.into());
        }
    }
    Ok(mutants)
}

/// Copies the sources, and applies the edits of all mutants.
fn copy(mutants: &[Mutant]) -> Result<SourceCopy> {
    let copy = SourceCopy::new("mutants", "0.0.0-mutants.")?;
    for mutant in mutants {
        for edit in &mutant.edits {
            let text = apply(&copy.read(&edit.file)?, edit, &condition(&mutant.name)).map_err(
                |error| anyhow!("{MUTANTS_FILE}, `{}`: {} {error}", mutant.name, edit.file),
            )?;
            let time = modified(&edit.file)?.max(modified(MUTANTS_FILE)?);
            copy.write(&edit.file, text.as_bytes(), time)?;
        }
    }
    Ok(copy)
}

/// The Rust expression that replaces the word `MUTANT` in an edit. It is true if [`ENV_VAR`] names
/// this mutant.
fn condition(name: &str) -> String {
    format!(
        "*std::sync::LazyLock::force({{ static ON: std::sync::LazyLock<bool> = \
         std::sync::LazyLock::new(|| std::env::var({ENV_VAR:?}).is_ok_and(|on| on == {name:?})); \
         &ON }})"
    )
}

/// Applies an edit to a text, which must contain the old lines exactly once.
fn apply(text: &str, edit: &Edit, condition: &str) -> Result<String> {
    let lines: Vec<&str> = text.lines().collect();
    let matches_at = |at: &usize| {
        let found = lines[*at..].iter().take(edit.old.len());
        found.map(|line| line.trim()).eq(edit.old.iter().map(String::as_str))
    };
    let starts: Vec<usize> = (0..lines.len()).filter(matches_at).collect();
    let [at] = starts[..] else {
        bail!("has these lines {} times, not once:\n{}", starts.len(), edit.old.join("\n"));
    };
    let new = edit.new.iter().map(|line| line.replace("MUTANT", condition));
    let (before, after) = (&lines[..at], &lines[at + edit.old.len()..]);
    let before = before.iter().map(ToString::to_string);
    let all = before.chain(new).chain(after.iter().map(ToString::to_string));
    Ok(all.map(|line| line + "\n").collect())
}

#[cfg(test)]
mod tests {
    use super::{apply, parse};

    const TEXT: &str = "\
        # A comment.\n\
        == a wrong sum, within 20\n\
        src/sum.rs\n a += 1;\n-a += 2;\n+a += if MUTANT { 3 } else { 2 };\n";

    #[test]
    fn a_change_applies_to_a_unique_line() {
        let mutants = parse(TEXT).unwrap();
        assert_eq!((mutants[0].name.as_str(), mutants[0].within), ("a wrong sum", 20));
        assert_eq!(mutants[0].by, None);
        let by = &parse("== a panic, within 5, by crash\n").unwrap()[0];
        assert_eq!((by.within, by.by.as_deref()), (5, Some("crash")));
        let edit = &mutants[0].edits[0];
        let change = |text| apply(text, edit, "on()").map_err(|error| error.to_string());
        let changed = "fn f() {\na += 1;\na += if on() { 3 } else { 2 };\n}\n";
        assert_eq!(change("fn f() {\n    a += 1;\n    a += 2;\n}\n"), Ok(changed.into()));
        let error = |times| format!("has these lines {times} times, not once:\na += 1;\na += 2;");
        assert_eq!(change("a += 2;\na += 1;\n"), Err(error(0)));
        assert_eq!(change("a += 1;\na += 2;\na += 1;\na += 2;\n"), Err(error(2)));
    }

    #[test]
    fn a_change_has_a_title_and_a_file() {
        assert!(parse("src/sum.rs\n").is_err());
        assert!(parse("== a wrong sum, within 20\n+a\n").is_err());
        assert!(parse("== a wrong sum\n").is_err());
    }
}
