//! Compares the output of the golden scripts. `UPDATE_GOLDENFILES=1` updates the expected output.

use std::path::Path;
use std::{env, fs};

use storage::testing::{SCRIPTS, run};

#[test]
fn scripts() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let names = fs::read_dir(&directory).expect("list the scripts");
    let mut names: Vec<_> =
        names.map(|entry| entry.expect("read a directory entry").file_name()).collect();
    names.sort();
    assert!(names.iter().eq(SCRIPTS.iter().map(|(name, _)| name)), "SCRIPTS must list every file");
    for (name, _) in SCRIPTS {
        let path = directory.join(name);
        let script = fs::read_to_string(&path).expect("read the script");
        let output = run(&script);
        if env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(&path, &output).expect("write the script");
        } else {
            assert_eq!(script, output, "{}", path.display());
        }
    }
}
