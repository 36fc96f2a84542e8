//! Reads and writes `tests/long-runs.tsv`, which has the results of long tests.
//!
//! The column `code` is a hash of the committed files that a test covers. The counts of lines with
//! the same `code` are added up. If one of these files changes, the next run replaces the old lines
//! of that test.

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

    /// Whether `old` is a result of the same test for a different version of the sources.
    fn replaces(&self, old: &Self) -> bool {
        self.name == old.name && self.code != old.code
    }
}

/// Whether a test has last passed on this code. A seeded one must never have failed on it, because
/// other seeds mend nothing.
pub(super) fn is_fresh(rows: &[Row], name: &str, code: &str, is_seeded: bool) -> bool {
    let mut runs = rows.iter().filter(|row| row.name == name && row.code == code);
    runs.next_back().is_some_and(Row::has_passed)
        && !(is_seeded && runs.any(|row| row.result.starts_with("failed")))
}

/// The count and the seconds of all successful runs for this code.
pub(super) fn sum(rows: &[Row], name: &str, code: &str) -> (u64, u64) {
    rows.iter()
        .filter(|row| row.name == name && row.code == code && row.has_passed())
        .fold((0, 0), |(count, seconds), row| (count + row.count, seconds + row.seconds))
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

/// Adds `row` to the file, in place of `previous`: the same run after its previous round. Other
/// long tests may run at the same time, so the file is read again, under a lock on its directory.
pub(super) fn record(file: &Path, row: &Row, previous: &Row) -> Result<()> {
    let lock = fs::File::open(file.parent().context("the results file has no directory")?)?;
    lock.lock().with_context(|| format!("cannot lock the directory of {}", file.display()))?;
    let mut rows = read(file)?;
    rows.retain(|old| !row.replaces(old) && old != previous);
    write(file, rows.iter().chain([row]))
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
    use super::{Row, is_fresh, parse, read, record, sum, write};

    fn row(code: &str, count: u64, result: &str) -> Row {
        parse(&format!("mvcc-model\tc0ffee\t{code}\t{count}\tcases\t60\t{result}")).unwrap()
    }

    #[test]
    fn only_results_of_the_same_code_are_added_up() {
        let rows = [
            row("old", 7, "passed"),
            row("new", 1, "passed"),
            row("new", 2, "passed"),
            row("new", 4, "failed"),
        ];
        assert_eq!(sum(&rows, "mvcc-model", "new"), (3, 120));
        assert_eq!(sum(&rows, "wal-crash", "new"), (0, 0));
        let fresh = [1, 3, 4].map(|runs| is_fresh(&rows[..runs], "mvcc-model", "new", true));
        assert_eq!(fresh, [false, true, false]);
        let again = [row("new", 0, "failed"), row("new", 1, "passed")];
        assert_eq!(
            [true, false].map(|it| is_fresh(&again, "mvcc-model", "new", it)),
            [false, true]
        );
        assert!(rows[1].replaces(&rows[0]) && !rows[1].replaces(&rows[3]));
    }

    #[test]
    fn runs_at_the_same_time_keep_the_rows_of_each_other() {
        let dir = crate::root::target().join("self-test");
        std::fs::create_dir_all(&dir).unwrap();
        let file = dir.join("concurrent-runs.tsv");
        write(&file, [row("old", 7, "passed")].iter()).unwrap();
        let [start, first, second] = [0, 1, 2].map(|count| row("new", count, "passed"));
        let other = Row { name: "wal-crash".into(), ..first.clone() };
        record(&file, &first, &start).unwrap();
        record(&file, &other, &Row { count: 0, ..other.clone() }).unwrap();
        record(&file, &second, &first).unwrap();
        assert_eq!(read(&file).unwrap(), [other, second]);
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
