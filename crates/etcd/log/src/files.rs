//! Selects the files of etcd's log that hold the entries which its database has not applied yet.

use crate::Invalid;

/// Selects, from the names in a directory, the files that hold the entries from `applied` on, in
/// order. A file's name contains its sequence number and the index of its first entry.
///
/// # Errors
/// Fails if a file is missing between two others.
pub fn files(
    names: impl IntoIterator<Item = String>,
    applied: u64,
) -> Result<Vec<String>, Invalid> {
    let mut files: Vec<_> =
        names.into_iter().filter_map(|name| Some((parse_name(&name)?, name))).collect();
    files.sort_unstable();
    let first =
        files.iter().rposition(|((_, first_index), _)| *first_index <= applied).unwrap_or(0);
    let needed = files.split_off(first);
    if let Some(pair) = needed.windows(2).find(|pair| pair[1].0.0 - pair[0].0.0 != 1) {
        return Err(Invalid::Gap(pair[0].1.clone(), pair[1].1.clone()));
    }
    Ok(needed.into_iter().map(|(_, name)| name).collect())
}

/// Parses a file name into its sequence number and first index.
fn parse_name(name: &str) -> Option<(u64, u64)> {
    let (number, first_index) = name.strip_suffix(".wal")?.split_once('-')?;
    let hex = |text| u64::from_str_radix(text, 16).ok();
    Some((hex(number)?, hex(first_index)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(number: u64, first_index: u64) -> String {
        format!("{number:016x}-{first_index:016x}.wal")
    }

    #[test]
    fn files_older_than_the_database_are_skipped() {
        let all = || [name(3, 40), "0.tmp".into(), name(2, 20), name(1, 9)];
        let needed = |applied| files(all(), applied).expect("no file is missing");
        assert_eq!(needed(40), [name(3, 40)]);
        assert_eq!(needed(39), [name(2, 20), name(3, 40)]);
        assert_eq!(needed(3), [name(1, 9), name(2, 20), name(3, 40)]);
        assert_eq!(files([], 3), Ok(vec![]));
    }

    #[test]
    fn a_missing_file_is_an_error() {
        let gap = files([name(1, 9), name(3, 40)], 10);
        assert_eq!(gap, Err(Invalid::Gap(name(1, 9), name(3, 40))));
        assert_eq!(files([name(1, 9), name(3, 40)], 50), Ok(vec![name(3, 40)]));
    }
}
