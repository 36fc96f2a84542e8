//! Creates a Debian package, which is an `ar` archive of two compressed tar archives.
//!
//! ```text
//! debian-binary    2.0
//! control.tar.gz   the description of the package, and the checksums of its files
//! data.tar.gz      the files
//! ```

use anyhow::Result;

use super::archive::{self, Entry};

pub(crate) fn package(control: &[Entry<'_>], data: &[Entry<'_>]) -> Result<Vec<u8>> {
    let members = [
        ("debian-binary", b"2.0\n".to_vec()),
        ("control.tar.gz", archive::gzip(&archive::tar_with_dirs(control)?)?),
        ("data.tar.gz", archive::gzip(&archive::tar_with_dirs(data)?)?),
    ];
    let mut package = b"!<arch>\n".to_vec();
    for (name, bytes) in members {
        // The header has name, time, owner, group, mode in octal, size, and two fixed bytes.
        let header =
            format!("{name:<16}{:<12}{:<6}{:<6}{:<8}{:<10}`\n", 0, 0, 0, 100_644, bytes.len());
        package.extend(header.as_bytes());
        package.extend(&bytes);
        if bytes.len() % 2 == 1 {
            package.push(b'\n');
        }
    }
    Ok(package)
}

#[cfg(test)]
mod tests {
    use super::archive::Entry;
    use super::package;

    #[test]
    fn the_package_has_the_format_of_dpkg() {
        let file = |path: &str| Entry { path: path.into(), bytes: b"text", is_executable: false };
        let package = package(&[file("control")], &[file("usr/share/doc/a")]).unwrap();
        assert!(package.starts_with(
            b"!<arch>\ndebian-binary   0           0     0     100644  4         `\n2.0\n"
        ));
        let second = 8 + 60 + 4;
        assert!(package[second..].starts_with(b"control.tar.gz  "));
        assert_eq!(package.len() % 2, 0);
    }
}
