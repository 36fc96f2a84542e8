//! Checks that the licences of all dependencies permit their use in a product under Apache-2.0.

use anyhow::Result;
use cargo_metadata::Metadata;
use spdx::{Expression, ParseError, ParseMode};

use super::fail_if_any;

/// Licences that only require attribution.
const ALLOWED: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "BlueOak-1.0.0",
    "CC0-1.0",
    "ISC",
    "MIT",
    "Unicode-3.0",
    "Unlicense",
    "Zlib",
];

/// Checks every package in the lock file, for all platforms.
pub(super) fn check(metadata: &Metadata) -> Result<()> {
    let mut findings = Vec::new();
    for package in &metadata.packages {
        let licence = package.license.as_deref();
        match licence.map(allowed) {
            Some(Ok(true)) => {}
            Some(Err(error)) => findings.push(format!("{}: {error}", package.name)),
            _ => findings.push(format!("{}: {}", package.name, licence.unwrap_or("no licence"))),
        }
    }
    fail_if_any(findings)
}

/// Whether an expression such as `(MIT OR GPL-3.0) AND Zlib` can be satisfied.
fn allowed(expression: &str) -> Result<bool, ParseError> {
    // Older crates write `/` for OR.
    let mode =
        ParseMode { allow_slash_as_or_operator: true, allow_deprecated: true, ..ParseMode::STRICT };
    let expression = Expression::parse_mode(expression, mode)?;
    Ok(expression.evaluate(|licence| ALLOWED.contains(&licence.to_string().as_str())))
}

#[cfg(test)]
mod tests {
    use super::allowed;

    #[test]
    fn expressions_are_evaluated() {
        for good in [
            "MIT",
            "MIT/Apache-2.0",
            "GPL-3.0 OR MIT",
            "(MIT OR GPL-3.0) AND Unicode-3.0",
            "Apache-2.0 WITH LLVM-exception OR GPL-3.0",
        ] {
            assert!(allowed(good).unwrap(), "{good}");
        }
        for bad in [
            "GPL-3.0",
            "MIT AND GPL-3.0",
            "MIT AND (GPL-3.0 OR AGPL-3.0)",
            "MIT WITH LLVM-exception",
        ] {
            assert!(!allowed(bad).unwrap(), "{bad}");
        }
        assert!(allowed("(MIT").is_err() && allowed("MIT MIT").is_err() && allowed("").is_err());
    }
}
