//! Creates the site, which contains all files that browsers load.
//!
//! ```text
//! index.html                 from the root of the repository, with placeholders replaced
//! build.json                 {"build": "…", "files": {"host.js": "sha256-…"}}: lets a tab detect a
//!                            new build, and keep the cached files whose hash is unchanged
//! kvorum_web.js, …_bg.wasm   the page
//! kvorum_worker.js, …        the node
//! *.js                       web/scripts/*.js, and what they import from worker/package
//! *.css, assets/…            web/*.css, web/assets/…
//! lessons/…                  web/lessons/…, each NAME.md also as NAME.txt
//! docs/*.html                the pages that the index lists, with the template web/manual.html
//! *.br                       each of these files but the lessons, compressed for servers
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::compile::{self, Kind};
use crate::digest::Digest;
use crate::{root, run};
use anyhow::{Context, Result, bail};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sha2::{Digest as _, Sha256};

use super::bundle::{Form, bundle};
use super::size::{self, Sizes};
use super::{bindgen, generated, import_names, link, manual};

/// The files of a site by their path in it.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// A file as it is served.
#[derive(Clone, PartialEq)]
pub(crate) struct File {
    pub(crate) bytes: Vec<u8>,
    /// The brotli-compressed bytes, if they are smaller.
    pub(crate) packed: Option<Vec<u8>>,
}

impl File {
    /// The bytes that a server sends.
    pub(crate) fn sent(&self) -> &[u8] {
        self.packed.as_deref().unwrap_or(&self.bytes)
    }
}

/// The directory of the lessons. Teachers change its files, so these have neither hashes nor
/// compressed copies, which would then be out of date.
const LESSONS_DIR: &str = "lessons/";

/// The suffix of a compressed file's name.
const BROTLI_SUFFIX: &str = ".br";

/// The brotli quality (0 to 11) of development builds. Speed matters more than size, because only a
/// local browser loads the files.
const QUICK_QUALITY: i32 = 2;
const BEST_QUALITY: i32 = 11;

/// The variable with the address at which the site will be published.
const URL_VARIABLE: &str = "KVORUM_SITE_URL";

/// Builds the site in this directory. Returns the files of its modules. With an `id`, it completes
/// the site of that build.
pub(crate) fn build(kind: Kind, form: Form, dir: &Path, id: Option<&str>) -> Result<Files> {
    let modules = generated::modules(compile::MODULES, kind)?;
    let (files, build) = assemble(&modules, form, id)?;
    let files = run::timed("Packing", "the site", || pack(files, dir, kind))?;
    write(&files, dir)?;
    if kind == Kind::Release && form == Form::Bundled {
        measure(&files).print();
    }
    run::step("Built", &format!("{} (build {build})", root::relative(dir)));
    Ok(modules)
}

/// The files of a site with these modules, and the id of its build.
pub(crate) fn assemble(modules: &Files, form: Form, id: Option<&str>) -> Result<(Files, String)> {
    let mut files = linked(modules)?;
    collect_documents(&mut files)?;
    import_names::shorten(&mut files);
    if form == Form::Bundled {
        bundle("site", &mut files)?;
    }
    let build = fill(&mut files, id)?;
    Ok((files, build))
}

/// The modules, the page's scripts and assets, and all that those import.
fn linked(modules: &Files) -> Result<Files> {
    let mut sources = generated::package_with(modules)?;
    for dir in ["web/assets/", "web/scripts/"] {
        collect(&root::path(dir), dir, &mut sources)?;
    }
    let is_entry = |path: &str| path.starts_with("web/") || path.starts_with(generated::SITE_DIR);
    link::link(&sources, is_entry, place)
}

/// The name of a source in the site. Pages of 0.6.0 load scripts on demand by these names, and the
/// place of `offline.js` sets the scope of its service worker.
fn place(path: &str) -> &str {
    let asset = path.strip_prefix("web/").filter(|name| name.starts_with("assets/"));
    asset.or(path.strip_prefix(generated::SITE_DIR)).unwrap_or(link::file_name(path))
}

/// Adds the page, its style sheet, the lessons and the manual.
fn collect_documents(files: &mut Files) -> Result<()> {
    let index = root::path("index.html");
    let text = fs::read_to_string(&index);
    let text = text.with_context(|| format!("cannot read {}", index.display()))?;
    let url = std::env::var(URL_VARIABLE).unwrap_or_default();
    insert(files, "index.html".into(), with_site_url(&text, &url)?.into_bytes())?;
    for name in ["style.css", "page.css"] {
        insert(files, name.into(), fs::read(root::path("web").join(name))?)?;
    }
    let mut lessons = Files::new();
    collect(&root::path("web/lessons"), LESSONS_DIR, &mut lessons)?;
    for (name, bytes) in lessons {
        // Generators such as mdBook publish no files of Markdown.
        if let Some(stem) = name.strip_suffix(".md").filter(|stem| !stem.ends_with("README")) {
            insert(files, format!("{stem}.txt"), bytes.clone())?;
        }
        insert(files, name, bytes)?;
    }
    manual::add(files)
}

/// Puts the site's address before that of the preview picture. Without one, that stays relative.
fn with_site_url(page: &str, url: &str) -> Result<String> {
    let is_url = url.starts_with("https://") || url.starts_with("http://");
    if !url.is_empty() && (!is_url || url.contains(['"', '?', '#', ' '])) {
        bail!(
            "{URL_VARIABLE} is `{url}`; give the site's address, as in https://example.org/etcd/"
        );
    }
    let slash = if url.is_empty() || url.ends_with('/') { "" } else { "/" };
    Ok(page.replace("{{site}}", &format!("{url}{slash}")))
}

/// Adds all files of a directory with their relative paths after the prefix.
pub(crate) fn collect(dir: &Path, prefix: &str, files: &mut Files) -> Result<()> {
    for entry in fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), &format!("{name}/"), files)?;
        } else {
            insert(files, name, fs::read(entry.path())?)?;
        }
    }
    Ok(())
}

fn insert(files: &mut Files, name: String, bytes: Vec<u8>) -> Result<()> {
    // Allow identical duplicates: wasm-bindgen emits a crate's JavaScript snippets for every module
    // that uses the crate.
    match files.get(&name) {
        Some(existing) if *existing != bytes => {
            bail!("two different files of the site are named {name}")
        }
        _ => files.insert(name, bytes),
    };
    Ok(())
}

/// Fills the placeholders, adds `build.json`, and returns the id of the build.
///
/// A new id is a hash of the site before this step, so it changes exactly when a file changes.
fn fill(files: &mut Files, id: Option<&str>) -> Result<String> {
    let mut digest = Digest::default();
    for (name, bytes) in files.iter() {
        digest.add(name, bytes);
    }
    let build = id.map_or_else(|| digest.hex(), str::to_owned);
    for (name, bytes) in files.iter_mut() {
        if let Some(filled) = fill_placeholders(name, bytes, &[("build", &build)])? {
            if name == "index.html" && filled.contains("{{") {
                bail!("index.html has a placeholder other than {{{{build}}}}");
            }
            *bytes = filled.into_bytes();
        }
    }
    // Browsers cache the files in `build.json`. Leave out `index.html`, which some web hosts
    // redirect to `/`, and the converter for data of early versions, which few users need.
    let left_out = ["index.html", compile::CONVERT.dir, LESSONS_DIR];
    let others = files.iter().filter(|(name, _)| !left_out.iter().any(|it| name.starts_with(it)));
    let hashes: BTreeMap<&String, String> =
        others.map(|(name, bytes)| (name, integrity(bytes))).collect();
    let file = serde_json::json!({ "build": build, "files": hashes });
    files.insert("build.json".into(), format!("{file}\n").into_bytes());
    Ok(build)
}

/// The hash of a file, in the form that browsers verify.
fn integrity(bytes: &[u8]) -> String {
    format!("sha256-{}", BASE64_STANDARD.encode(Sha256::digest(bytes)))
}

/// Fills the placeholders of a text file. Returns `None` for other files, because wasm could
/// contain the same bytes by chance.
pub(crate) fn fill_placeholders(
    name: &str,
    bytes: &[u8],
    values: &[(&str, &str)],
) -> Result<Option<String>> {
    const TEXTS: [&str; 6] = [".html", ".js", ".mjs", ".css", ".json", ".md"];
    if !TEXTS.iter().any(|end| name.ends_with(end)) {
        return Ok(None);
    }
    let text = str::from_utf8(bytes).with_context(|| format!("{name} is not text"))?;
    let fill = |text: String, (name, value): &(&str, &str)| {
        text.replace(&format!("{{{{{name}}}}}"), value)
    };
    Ok(Some(values.iter().fold(text.to_owned(), fill)))
}

/// Compresses the files in parallel. For unchanged files, reuses the compressed copies in
/// `previous_dir`.
fn pack(files: Files, previous_dir: &Path, kind: Kind) -> Result<BTreeMap<String, File>> {
    let existing = read(previous_dir).unwrap_or_default();
    let quality = if kind == Kind::Release { BEST_QUALITY } else { QUICK_QUALITY };
    let pack_one = |(name, bytes): &(String, Vec<u8>)| {
        if name.starts_with(LESSONS_DIR) {
            return Ok((name.clone(), File { bytes: bytes.clone(), packed: None }));
        }
        let same = existing.get(name).filter(|file| file.bytes == *bytes).cloned();
        Ok((name.clone(), same.map_or_else(|| packed(bytes.clone(), quality), Ok)?))
    };
    run::in_parallel(&Vec::from_iter(files), 8, pack_one).into_iter().collect()
}

fn packed(bytes: Vec<u8>, quality: i32) -> Result<File> {
    let packed = compress::brotli(&bytes, quality)?;
    let smaller = packed.len() < bytes.len();
    Ok(File { bytes, packed: smaller.then_some(packed) })
}

/// Replaces the whole site atomically, so that a hub serves either the old or the new one.
fn write(files: &BTreeMap<String, File>, dir: &Path) -> Result<()> {
    // An unchanged site keeps its times, or the program that embeds it would be compiled again.
    if read(dir).is_ok_and(|existing| existing == *files) {
        return Ok(());
    }
    let (next, previous) = (dir.with_extension("next"), dir.with_extension("last"));
    bindgen::remove_dir(&next)?;
    bindgen::remove_dir(&previous)?;
    let write = |name: &str, bytes: &[u8]| {
        let path = next.join(name);
        fs::create_dir_all(path.parent().unwrap_or(&next))?;
        fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))
    };
    for (name, file) in files {
        write(name, &file.bytes)?;
        if let Some(packed) = &file.packed {
            write(&format!("{name}{BROTLI_SUFFIX}"), packed)?;
        }
    }
    if dir.exists() {
        fs::rename(dir, &previous)?;
    }
    fs::rename(&next, dir).with_context(|| format!("cannot write {}", dir.display()))?;
    bindgen::remove_dir(&previous)
}

fn read(dir: &Path) -> Result<BTreeMap<String, File>> {
    let mut files = Files::new();
    collect(dir, "", &mut files)?;
    let (packed, plain): (Files, Files) =
        files.into_iter().partition(|(name, _)| name.ends_with(BROTLI_SUFFIX));
    let plain = plain.into_iter().map(|(name, bytes)| (name, File { bytes, packed: None }));
    let mut files: BTreeMap<_, _> = plain.collect();
    for (name, bytes) in packed {
        let file = name.strip_suffix(BROTLI_SUFFIX).and_then(|plain| files.get_mut(plain));
        file.with_context(|| format!("{name} has no uncompressed file"))?.packed = Some(bytes);
    }
    Ok(files)
}

/// The sizes that the first load of a site on disk has in a release.
pub(crate) fn sizes(dir: &Path) -> Result<Sizes> {
    let first = read(dir)?.into_iter().filter(|(name, _)| size::is_in_first_load(name));
    let files = first.map(|(name, file)| (name, file.bytes)).collect();
    Ok(measure(&pack(files, &root::target().join("site"), Kind::Release)?))
}

fn measure(files: &BTreeMap<String, File>) -> Sizes {
    size::measure(files.iter().map(|(name, file)| (name.as_str(), file)))
}

#[cfg(test)]
mod tests {
    use crate::compile::Kind;

    use super::{Files, fill, insert, pack, place, read, with_site_url, write};

    #[test]
    fn the_preview_gets_the_address_of_the_site() {
        let picture = |url| with_site_url("{{site}}a.png", url);
        assert_eq!(picture("").unwrap(), "a.png");
        assert_eq!(picture("https://example.org/etcd").unwrap(), "https://example.org/etcd/a.png");
        assert!(picture("example.org").unwrap_err().to_string().contains("KVORUM_SITE_URL"));
    }

    fn site(index: &str) -> Files {
        Files::from([("index.html".into(), index.into()), ("a.wasm".into(), b"{{build}}".to_vec())])
    }

    #[test]
    fn scripts_keep_the_addresses_that_open_pages_know() {
        assert_eq!(place("web/scripts/offline.js"), "offline.js");
        assert_eq!(place("web/assets/boot.js"), "assets/boot.js");
        assert_eq!(place("worker/package/host/host.js"), "host.js");
        assert_eq!(place("worker/package/generated/site/tabs/a.js"), "tabs/a.js");
    }

    #[test]
    fn placeholders_are_filled_and_the_build_depends_on_the_contents() {
        let mut files = site("<meta content={{build}}>");
        let build = fill(&mut files, None).unwrap();
        assert_eq!(build.len(), 16);
        assert_eq!(files["index.html"], format!("<meta content={build}>").into_bytes());
        let hash = "sha256-iOhKHwgDH8rx+b8yrdfA2zkeEYGWiPxYuSu+M+ybv8c=";
        let manifest = format!("{{\"build\":\"{build}\",\"files\":{{\"a.wasm\":\"{hash}\"}}}}\n");
        assert_eq!(files["build.json"], manifest.into_bytes());
        assert_eq!(files["a.wasm"], b"{{build}}");
        assert_ne!(fill(&mut site("other {{build}}"), None).unwrap(), build);
    }

    #[test]
    fn an_unknown_placeholder_is_refused() {
        assert!(fill(&mut site("{{bulid}}"), None).is_err());
    }

    #[test]
    fn conflicting_names_are_refused() {
        let mut files = Files::new();
        insert(&mut files, "a".into(), vec![1]).unwrap();
        insert(&mut files, "a".into(), vec![1]).unwrap();
        assert!(insert(&mut files, "a".into(), vec![2]).is_err());
    }

    #[test]
    fn compressed_files_are_not_compressed_again() {
        let dir = std::env::temp_dir().join(format!("kvorum-site-{}", std::process::id()));
        let site = || Files::from([("a/b.js".into(), vec![7; 5000]), ("c".into(), vec![1])]);
        let packed = pack(site(), &dir, Kind::Release).unwrap();
        assert!(packed["a/b.js"].sent().len() < 100 && packed["c"].sent() == [1]);
        write(&packed, &dir).unwrap();
        assert_eq!(std::fs::read(dir.join("a/b.js.br")).unwrap(), packed["a/b.js"].sent());
        let modified = || std::fs::metadata(dir.join("c")).unwrap().modified().unwrap();
        let file = std::fs::File::open(dir.join("c")).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
        write(&packed, &dir).unwrap();
        assert_eq!(modified(), std::time::UNIX_EPOCH, "an unchanged site is not written");
        // Plant a marker in the compressed file. It must survive while the source is unchanged.
        std::fs::write(dir.join("a/b.js.br"), b"as it was").unwrap();
        assert_eq!(read(&dir).unwrap().len(), 2);
        assert_eq!(pack(site(), &dir, Kind::Release).unwrap()["a/b.js"].sent(), b"as it was");
        let other = Files::from([("a/b.js".into(), vec![8; 5000])]);
        assert_ne!(pack(other, &dir, Kind::Release).unwrap()["a/b.js"].sent(), b"as it was");
        std::fs::remove_dir_all(dir).unwrap();
    }
}
