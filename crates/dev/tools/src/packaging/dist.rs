//! Packs the files of a release into `target/dist`.
//!
//! ```text
//! kvorum-VERSION-linux-x86_64.tar.gz   program, completions, man pages, unit for systemd
//! kvorum_VERSION_amd64.deb             the same, for Debian and its derivatives
//! kvorum-VERSION.tgz                   the npm package
//! kvorum-VERSION-py3-none-PLATFORM.whl the program and a fixture for pytest, for pip
//! kvorum-site-VERSION.tar.gz           the page, for any web server
//! kvorum-go-VERSION.tar.gz             the directory go
//! go                                   the Go modules, as a Go proxy serves them
//! SHA256SUMS
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::{root, run};
use anyhow::{Context, Result};
use sha2::{Digest as _, Sha256};

use super::archive::{self, Entry};
use super::site::{Files, collect};
use super::{bindgen, deb, go, wheel};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The shells, and the paths of their completions below `usr/share`.
const SHELLS: [(&str, &str); 3] = [
    ("bash", "bash-completion/completions/kvorum"),
    ("zsh", "zsh/vendor-completions/_kvorum"),
    ("fish", "fish/vendor_completions.d/kvorum.fish"),
];

/// Writes the release with this program, site and npm package.
pub(crate) fn dist(program: &Path, site: &Path, package: &Path) -> Result<()> {
    let dir = root::target().join("dist");
    bindgen::remove_dir(&dir)?;
    fs::create_dir_all(&dir)?;
    let mut installed = installed(program)?;
    let system = format!("{}-{}", std::env::consts::OS, std::env::consts::ARCH);
    let name = format!("kvorum-{VERSION}-{system}");
    let mut release = Files::new();
    release.insert(format!("{name}.tar.gz"), tar_gz(&name, &tarball_files(&installed))?);
    if cfg!(target_os = "linux") {
        if let Some(unit) = installed.get_mut(UNIT) {
            // Point the unit at /usr/bin, where the Debian package installs the program.
            let text = String::from_utf8_lossy(unit).replace("/usr/local/bin/", "/usr/bin/");
            *unit = text.into_bytes();
        }
        let (name, bytes) = debian(&installed)?;
        release.insert(name, bytes);
    }
    let (name, bytes) = wheel::wheel(read(program)?, flate2::Compression::best())?;
    release.insert(name, bytes);
    let mut page = Files::new();
    collect(site, "", &mut page)?;
    // Leave out the brotli copies, because static web hosts compress files themselves.
    page.retain(|name, _| !name.ends_with(".br"));
    let name = format!("kvorum-site-{VERSION}");
    release.insert(format!("{name}.tar.gz"), tar_gz(&name, &page)?);
    let proxy = go::proxy()?;
    go::write(&proxy, &dir.join("go"))?;
    release.insert(format!("kvorum-go-{VERSION}.tar.gz"), tar_gz("go", &proxy)?);
    let name = package.file_name().context("the npm package has no name")?;
    release.insert(name.to_string_lossy().into_owned(), read(package)?);
    let sums: String =
        release.iter().map(|(name, bytes)| format!("{}  {name}\n", sha256(bytes))).collect();
    release.insert("SHA256SUMS".into(), sums.into_bytes());
    for (name, bytes) in &release {
        fs::write(dir.join(name), bytes).with_context(|| format!("cannot write {name}"))?;
        run::step(
            "Packed",
            &format!("{} ({} KB)", root::relative(&dir.join(name)), bytes.len() / 1000),
        );
    }
    Ok(())
}

/// The files that are installed, each by its path below `/`.
fn installed(program: &Path) -> Result<Files> {
    let mut files = Files::from([
        (PROGRAM.to_owned(), read(program)?),
        ("usr/share/doc/kvorum/copyright".into(), read(&root::path("LICENSE"))?),
        (UNIT.into(), read(&root::path("docs/deploy/kvorum.service"))?),
    ]);
    for (shell, path) in SHELLS {
        let script = run::output(run::command(program).args(["completion", shell]))?;
        files.insert(format!("usr/share/{path}"), script.into_bytes());
    }
    let pages = root::target().join("man");
    bindgen::remove_dir(&pages)?;
    run::run(run::command(program).arg("man").arg(&pages))?;
    let mut man = Files::new();
    collect(&pages, "usr/share/man/man1/", &mut man)?;
    for (name, bytes) in man {
        files.insert(format!("{name}.gz"), archive::gzip(&bytes)?);
    }
    Ok(files)
}

/// The path of the program in packages.
const PROGRAM: &str = "usr/bin/kvorum";

/// The path of the unit for systemd in packages.
const UNIT: &str = "usr/lib/systemd/system/kvorum.service";

/// Renames the installed files for the tarball, which users can unpack anywhere.
fn tarball_files(installed: &Files) -> Files {
    let renamed = |path: &str| match path {
        PROGRAM => "kvorum".to_owned(),
        UNIT => "kvorum.service".into(),
        "usr/share/doc/kvorum/copyright" => "LICENSE".into(),
        path => match SHELLS.iter().find(|(_, suffix)| path.ends_with(suffix)) {
            Some((shell, _)) => format!("completions/kvorum.{shell}"),
            None => path.replace("usr/share/man/man1", "man"),
        },
    };
    installed.iter().map(|(path, bytes)| (renamed(path), bytes.clone())).collect()
}

fn debian(installed: &Files) -> Result<(String, Vec<u8>)> {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    // In Debian, a version with a tilde comes before the release.
    let version = VERSION.replace('-', "~");
    let kilobytes: usize = installed.values().map(|bytes| bytes.len().div_ceil(1024)).sum();
    let control = format!(
        "Package: kvorum\nVersion: {version}\nArchitecture: {architecture}\n\
         Maintainer: The Kvorum developers <kvorum@localhost>\nInstalled-Size: {kilobytes}\n\
         Section: database\nPriority: optional\n\
         Description: etcd that runs wherever WebAssembly does\n \
         A member of an etcd cluster, its command line, and a web UI that runs a whole\n \
         cluster in a browser.\n"
    );
    let sums: String =
        installed.iter().map(|(path, bytes)| format!("{}  {path}\n", sha256(bytes))).collect();
    let metadata = BTreeMap::from([("control", control), ("sha256sums", sums)]);
    let control: Vec<Entry<'_>> =
        metadata.iter().map(|(name, text)| regular_file(name, text.as_bytes())).collect();
    let data: Vec<Entry<'_>> = entries("", installed).collect();
    Ok((format!("kvorum_{version}_{architecture}.deb"), deb::package(&control, &data)?))
}

fn regular_file<'a>(name: &str, bytes: &'a [u8]) -> Entry<'a> {
    Entry { path: name.into(), bytes, is_executable: false }
}

fn entries<'a>(prefix: &str, files: &'a Files) -> impl Iterator<Item = Entry<'a>> {
    files.iter().map(move |(path, bytes)| Entry {
        path: format!("{prefix}{path}"),
        bytes,
        is_executable: [PROGRAM, "kvorum"].contains(&path.as_str()),
    })
}

/// An archive with all files in one directory.
fn tar_gz(dir: &str, files: &Files) -> Result<Vec<u8>> {
    archive::gzip(&archive::tar(entries(&format!("{dir}/"), files))?)
}

fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}
