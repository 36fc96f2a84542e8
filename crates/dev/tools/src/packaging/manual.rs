//! Renders the manual for the site. `docs/README.md` is its table of contents: each page that it
//! lists becomes `docs/NAME.html`, with the template `web/manual.html`.

use std::fs;

use anyhow::{Context, Result, ensure};
use pulldown_cmark::{CowStr, Event, HeadingLevel, Tag, TagEnd, html};

use super::site::Files;
use crate::markdown::{self, Target};
use crate::root;

/// The table of contents.
pub(crate) const INDEX: &str = "docs/README.md";

/// The start page of the manual.
const START_PAGE: &str = "docs/tutorial.md";

/// The pictures that pages show. They have the same paths on the site.
const PICTURES: [&str; 1] = ["docs/keys.png"];

/// The source of the npm package's README.
const PACKAGE_README: &str = "worker/package/README.md";

/// The pages under one heading of the contents.
struct Part {
    heading: String,
    entries: Vec<Entry>,
}

struct Entry {
    /// The text of the link to the page.
    label: String,
    /// The page's path in the repository.
    path: String,
}

struct Page {
    title: String,
    /// The text in HTML, without the template around it.
    text: String,
}

/// Adds all pages to a site, and `docs/index.html`, which is a copy of the start page.
pub(super) fn add(files: &mut Files) -> Result<()> {
    let template = read("web/manual.html")?;
    let parts = contents(&read(INDEX)?);
    let paths = paths(&parts);
    ensure!(paths.contains(&START_PAGE), "{INDEX} does not list {START_PAGE}");
    for picture in PICTURES {
        let bytes = fs::read(root::path(picture));
        files.insert(picture.into(), bytes.with_context(|| format!("cannot read {picture}"))?);
    }
    for path in &paths {
        let page = render(path, &read(path)?, &paths);
        let html = template
            .replace("{{title}}", &escaped(&page.title))
            .replace("{{pages}}", &navigation(&parts, path))
            .replace("{{text}}", &page.text);
        if *path == START_PAGE {
            files.insert("docs/index.html".into(), html.clone().into_bytes());
        }
        let name = format!("docs/{}", html_name(path));
        ensure!(!files.contains_key(&name), "two pages of the manual are named {name}");
        files.insert(name, html.into_bytes());
    }
    Ok(())
}

/// The paths of the manual's pages in the repository.
pub(crate) fn pages() -> Result<Vec<String>> {
    Ok(paths(&contents(&read(INDEX)?)).into_iter().map(str::to_owned).collect())
}

/// Points the links of the npm package's README at the manual that the package has in `page/docs`.
/// Fails for a link that would lead nowhere in an installed package.
pub(super) fn link_package_readme(files: &mut Files) -> Result<()> {
    let readme = files.get("README.md").context("the package has no README.md")?;
    let mut text = String::from_utf8(readme.clone())?;
    for url in markdown::urls(&text) {
        if let Some(target) = Target::of(&url, PACKAGE_README).filter(|_| !url.starts_with('#')) {
            let page = format!("page/docs/{}{}", html_name(&target.path), target.fragment);
            text = text.replace(&format!("]({url})"), &format!("]({page})"));
        }
    }
    for url in markdown::urls(&text) {
        let exists = Target::of(&url, "README.md").is_none_or(|to| files.contains_key(&to.path));
        ensure!(exists, "{PACKAGE_README} links to {url}, which the package does not contain");
    }
    files.insert("README.md".into(), text.into_bytes());
    Ok(())
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(root::path(path)).with_context(|| format!("cannot read {path}"))
}

/// The headings of the index, each with the links below it.
fn contents(index: &str) -> Vec<Part> {
    let (mut parser, mut parts) = (markdown::parse(index), Vec::new());
    while let Some(event) = parser.next() {
        match event {
            Event::Start(Tag::Heading { level: level @ HeadingLevel::H2, .. }) => {
                let inner = markdown::until(&mut parser, TagEnd::Heading(level));
                parts.push(Part { heading: markdown::plain(&inner), entries: Vec::new() });
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                let label = markdown::plain(&markdown::until(&mut parser, TagEnd::Link));
                if let Some((part, target)) = parts.last_mut().zip(Target::of(&dest_url, INDEX)) {
                    part.entries.push(Entry { label, path: target.path });
                }
            }
            _ => {}
        }
    }
    parts
}

fn paths(parts: &[Part]) -> Vec<&str> {
    parts.iter().flat_map(|part| &part.entries).map(|entry| entry.path.as_str()).collect()
}

/// The contents in HTML. Only the part with the current page is open.
fn navigation(parts: &[Part], current: &str) -> String {
    let link = |entry: &Entry| {
        let mark = if entry.path == current { " aria-current=\"page\"" } else { "" };
        let (name, label) = (html_name(&entry.path), escaped(&entry.label));
        format!("<li><a href=\"{name}\"{mark}>{label}</a></li>\n")
    };
    let details = |part: &Part| {
        let is_open = part.entries.iter().any(|entry| entry.path == current);
        let (open, heading) = (if is_open { " open" } else { "" }, escaped(&part.heading));
        let links: String = part.entries.iter().map(link).collect();
        format!("<details{open}><summary>{heading}</summary><ul>\n{links}</ul></details>\n")
    };
    parts.iter().map(details).collect()
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// The file name of a page on the site. A README is named after its directory.
fn html_name(path: &str) -> String {
    let stem = path.trim_end_matches("/README.md").trim_end_matches(".md");
    format!("{}.html", stem.rsplit('/').next().unwrap_or(stem).to_lowercase())
}

/// Renders the Markdown of the page at `path`. `pages` are the paths of all pages.
fn render(path: &str, text: &str, pages: &[&str]) -> Page {
    let (mut title, mut events) = (String::new(), Vec::new());
    let mut parser = markdown::parse(text);
    while let Some(event) = parser.next() {
        match event {
            Event::Start(Tag::Heading { level, classes, attrs, .. }) => {
                // Headings get the same ids as on GitHub, so that links work on both.
                let inner = markdown::until(&mut parser, TagEnd::Heading(level));
                let heading = markdown::plain(&inner);
                if level == HeadingLevel::H1 && title.is_empty() {
                    title.clone_from(&heading);
                }
                let id = Some(CowStr::from(markdown::anchor(&heading)));
                events.push(Event::Start(Tag::Heading { level, id, classes, attrs }));
                events.extend(inner);
                events.push(Event::End(TagEnd::Heading(level)));
            }
            Event::Start(Tag::Link { link_type, dest_url, title, id }) => {
                match href(&dest_url, path, pages).map(CowStr::from) {
                    Some(dest_url) => {
                        events.push(Event::Start(Tag::Link { link_type, dest_url, title, id }));
                    }
                    None => events.extend(markdown::until(&mut parser, TagEnd::Link)),
                }
            }
            other => events.push(other),
        }
    }
    let mut out = String::new();
    html::push_html(&mut out, events.into_iter());
    // A code block may scroll, so the keyboard must reach it.
    Page { title, text: out.replace("<pre>", "<pre tabindex=\"0\">") }
}

/// The target of a link on the site; `None` for a file that exists only in the repository.
fn href(url: &str, from: &str, pages: &[&str]) -> Option<String> {
    match Target::of(url, from) {
        Some(Target { path, fragment }) if path != from => {
            pages.contains(&path.as_str()).then(|| html_name(&path) + fragment)
        }
        Some(Target { fragment, .. }) => Some(fragment.to_owned()),
        None => Some(url.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::{Files, PACKAGE_README, add, contents, href, link_package_readme, navigation};
    use super::{read, render};

    #[test]
    fn a_page_is_rendered_with_links_that_work_here() {
        let text =
            "# Users & roles\n\nSee [TLS](tls.md#keys), [code](../src).\n\n| a |\n|---|\n| b |\n";
        let page = render("docs/users.md", text, &["docs/tls.md"]);
        assert_eq!(page.title, "Users & roles");
        assert!(page.text.contains("<h1 id=\"users--roles\">"), "{}", page.text);
        assert!(page.text.contains("See <a href=\"tls.html#keys\">TLS</a>, code."));
        assert!(page.text.contains("<table>"));
    }

    #[test]
    fn all_pages_are_in_one_directory() {
        let pages = ["CHANGELOG.md", "docs/deploy/README.md"];
        let href = |url| href(url, "docs/tls.md", &pages).unwrap();
        assert_eq!(href("https://a.b/c#d"), "https://a.b/c#d");
        assert_eq!(href("#keys"), "#keys");
        assert_eq!(href("../CHANGELOG.md"), "changelog.html");
        assert_eq!(href("deploy/README.md#a"), "deploy.html#a");
    }

    #[test]
    fn the_navigation_has_the_headings_of_the_index() {
        let index = "# Manual\n\n[C](c.md)\n\n## One\n\n[A](a.md)\n\n## Two\n\n[B](b.md)\n";
        let html = navigation(&contents(index), "docs/b.md");
        assert!(html.starts_with("<details><summary>One</summary>"), "{html}");
        assert!(html.contains("<details open><summary>Two</summary>"));
        assert!(html.contains("<a href=\"b.html\" aria-current=\"page\">B</a>"));
        assert!(!html.contains("c.html"));
    }

    #[test]
    fn the_links_of_the_packages_readme_stay_in_the_package() {
        let mut site = Files::new();
        add(&mut site).unwrap();
        let linked = |readme: &str| {
            let pages = site.keys().map(|name| (format!("page/{name}"), Vec::new()));
            let mut files: Files = pages.chain([("README.md".into(), readme.into())]).collect();
            link_package_readme(&mut files)?;
            anyhow::Ok(String::from_utf8(files["README.md"].clone())?)
        };
        assert!(!linked(&read(PACKAGE_README).unwrap()).unwrap().contains("](../"));
        let text = linked("[a](../../docs/edge.md#sleep) [b](#keys) [c](https://a.b)").unwrap();
        assert_eq!(text, "[a](page/docs/edge.html#sleep) [b](#keys) [c](https://a.b)");
        assert!(linked("[code](../../crates/api)").is_err());
        assert!(linked("[a]\n\n[a]: ../../docs/edge.md").is_err());
    }
}
