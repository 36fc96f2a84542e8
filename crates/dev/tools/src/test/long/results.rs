//! Reads and writes `tests/long-runs.tsv`, which has the results of long tests.
//!
//! The column `code` is a hash of the committed files that a test covers. Each test has one
//! line, with its newest run.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};

/// The first line of the file, which names the columns.
const HEADER: &str = "name\tcommit\tcode\tcount\tunit\tseconds\tresult";

/// The result of one run: a line of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) commit: String,
    pub(super) code: String,
    pub(super) count: u64,
    pub(super) unit: String,
    pub(super) seconds: u64,
    pub(super) result: String,
}

impl Row {
    pub(super) fn has_passed(&self) -> bool {
        self.result.starts_with("passed")
    }
}

/// Whether a test has last passed on this code.
pub(super) fn is_fresh(rows: &[Row], name: &str, code: &str) -> bool {
    rows.iter().any(|row| row.name == name && row.code == code && row.has_passed())
}

pub(super) fn read(file: &Path) -> Result<Vec<Row>> {
    if !file.exists() {
        return Ok(Vec::new());
    }
    let text = fs::read_to_string(file)?;
    let rows = text.lines().skip(1).filter(|line| !line.is_empty());
    rows.map(|line| parse(line).with_context(|| format!("tests/long-runs.tsv: {line}"))).collect()
}

fn parse(line: &str) -> Result<Row> {
    let fields: Vec<&str> = line.split('\t').collect();
    let [name, commit, code, count, unit, seconds, result] = fields[..] else {
        bail!("a line has seven fields");
    };
    Ok(Row {
        name: name.into(),
        commit: commit.into(),
        code: code.into(),
        count: count.parse()?,
        unit: unit.into(),
        seconds: seconds.parse()?,
        result: result.into(),
    })
}

/// Replaces the line of a test. A failure of a seeded test stays until the code changes, because
/// other seeds mend nothing. Long tests may run at the same time, so the directory is locked.
pub(super) fn record(file: &Path, row: &Row, is_seeded: bool) -> Result<()> {
    let lock = fs::File::open(file.parent().context("the results file has no directory")?)?;
    lock.lock().with_context(|| format!("cannot lock the directory of {}", file.display()))?;
    let mut rows = read(file)?;
    let old = rows.extract_if(.., |old| old.name == row.name).last();
    let failure =
        old.filter(|old| is_seeded && old.code == row.code && old.result.starts_with("failed"));
    write(file, rows.iter().chain([failure.as_ref().unwrap_or(row)]))
}

/// Replaces the file atomically, so that an interruption leaves the old one.
fn write<'a>(file: &Path, rows: impl Iterator<Item = &'a Row>) -> Result<()> {
    let mut text = format!("{HEADER}\n");
    for row in rows {
        let Row { name, commit, code, count, unit, seconds, result } = row;
        text += &format!("{name}\t{commit}\t{code}\t{count}\t{unit}\t{seconds}\t{result}\n");
    }
    let temporary = file.with_extension("tsv.new");
    fs::write(&temporary, text).with_context(|| format!("cannot write {}", temporary.display()))?;
    fs::rename(&temporary, file).with_context(|| format!("cannot write {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::{Row, is_fresh, parse, read, record, write};

    fn row(code: &str, count: u64, result: &str) -> Row {
        parse(&format!("mvcc-model\tc0ffee\t{code}\t{count}\tcases\t60\t{result}")).unwrap()
    }

    #[test]
    fn a_run_replaces_the_last_one_unless_a_seed_has_failed() {
        let dir = crate::root::target().join("self-test");
        std::fs::create_dir_all(&dir).unwrap();
        let file = dir.join("newest-runs.tsv");
        let other = Row { name: "wal-crash".into(), ..row("a", 1, "passed") };
        for (code, is_seeded, replaces) in
            [("a", true, false), ("a", false, true), ("b", true, true)]
        {
            write(&file, [&row("a", 0, "failed"), &other].into_iter()).unwrap();
            record(&file, &row(code, 1, "passed"), is_seeded).unwrap();
            let rows = read(&file).unwrap();
            assert_eq!((rows.len(), &rows[0]), (2, &other));
            assert_eq!([code, "c"].map(|it| is_fresh(&rows, "mvcc-model", it)), [replaces, false]);
        }
    }

    #[test]
    fn the_results_file_keeps_every_row() {
        let dir = crate::root::target().join("self-test");
        std::fs::create_dir_all(&dir).unwrap();
        let file = dir.join("long-runs.tsv");
        let rows = vec![row("a", 1, "passed"), row("b", 2, "failed")];
        write(&file, rows.iter()).unwrap();
        assert_eq!(read(&file).unwrap(), rows);
        assert!(parse("too\tfew").is_err());
    }
}
