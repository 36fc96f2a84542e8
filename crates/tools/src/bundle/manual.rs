//! Renders the manual for the site: each page of `docs` becomes `docs/NAME.html`, with the template
//! `web/manual.html`.

use std::collections::BTreeMap;
use std::fs;

use crate::root;
use anyhow::{Context, Result};
use pulldown_cmark::{CowStr, Event, HeadingLevel, Options, Parser, Tag, TagEnd, html};

use super::site::Files;

/// The start page of the manual.
const START_PAGE: &str = "tutorial.md";

/// The only page that has its own directory, together with the files that it describes.
const DEPLOY: &str = "deploy/README.md";

struct Page {
    title: String,
    /// The text in HTML, without the template around it.
    text: String,
}

/// Adds all pages to a site, and `docs/index.html`, which is a copy of the start page.
pub(super) fn add(files: &mut Files) -> Result<()> {
    let template = fs::read_to_string(root::path("web/manual.html")).context("no manual.html")?;
    let deploy = root::path("docs").join(DEPLOY);
    let deploy = fs::read_to_string(deploy).with_context(|| format!("cannot read {DEPLOY}"))?;
    let mut sources = BTreeMap::from([(DEPLOY.to_owned(), deploy)]);
    for entry in fs::read_dir(root::path("docs")).context("cannot list docs")? {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "md") {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let text = fs::read_to_string(&path).with_context(|| format!("cannot read {name}"))?;
            sources.insert(name, text);
        }
    }
    let pages: BTreeMap<&str, Page> = sources
        .iter()
        .map(|(name, text)| (name.as_str(), render(text, |other| sources.contains_key(other))))
        .collect();
    for (name, page) in &pages {
        let html = fill(&template, name, page, &pages);
        if *name == START_PAGE {
            files.insert("docs/index.html".into(), html.clone().into_bytes());
        }
        files.insert(format!("docs/{}", html_name(name)), html.into_bytes());
    }
    Ok(())
}

fn fill(template: &str, name: &str, page: &Page, pages: &BTreeMap<&str, Page>) -> String {
    // In the navigation, list the start page first, and sort the others by title.
    let mut links: Vec<(&&str, &Page)> = pages.iter().collect();
    links.sort_by_key(|(name, page)| (**name != START_PAGE, page.title.to_lowercase()));
    let link = |(other, page): (&&str, &Page)| {
        let current = if *other == name { " aria-current=\"page\"" } else { "" };
        let title = escaped(&page.title);
        format!("          <li><a href=\"{}\"{current}>{title}</a></li>", html_name(other))
    };
    let links: Vec<String> = links.into_iter().map(link).collect();
    template
        .replace("{{title}}", &escaped(&page.title))
        .replace("{{pages}}", &links.join("\n"))
        .replace("{{text}}", &page.text)
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// The file name of a page on the site.
fn html_name(name: &str) -> String {
    name.replace("/README.md", ".html").replace(".md", ".html")
}

/// Renders Markdown. `is_page` returns whether a file is a page of the manual.
fn render(text: &str, is_page: impl Fn(&str) -> bool) -> Page {
    let (mut title, mut events) = (String::new(), Vec::new());
    let mut parser = Parser::new_ext(text, Options::ENABLE_TABLES);
    while let Some(event) = parser.next() {
        match event {
            Event::Start(Tag::Heading { level, classes, attrs, .. }) => {
                // Headings get the same ids as on GitHub, so that links work on both.
                let inner: Vec<Event<'_>> = parser
                    .by_ref()
                    .take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))))
                    .collect();
                let heading: String = inner.iter().filter_map(text_of).collect();
                if level == HeadingLevel::H1 && title.is_empty() {
                    title.clone_from(&heading);
                }
                let id = Some(CowStr::from(anchor(&heading)));
                events.push(Event::Start(Tag::Heading { level, id, classes, attrs }));
                events.extend(inner);
                events.push(Event::End(TagEnd::Heading(level)));
            }
            Event::Start(Tag::Link { link_type, dest_url, title, id }) => {
                let dest_url = target(&dest_url, &is_page).into();
                events.push(Event::Start(Tag::Link { link_type, dest_url, title, id }));
            }
            other => events.push(other),
        }
    }
    let mut out = String::new();
    html::push_html(&mut out, events.into_iter());
    Page { title, text: out }
}

fn text_of<'a>(event: &'a Event<'_>) -> Option<&'a str> {
    match event {
        Event::Text(text) | Event::Code(text) => Some(text),
        _ => None,
    }
}

/// The id of a heading.
fn anchor(heading: &str) -> String {
    let chars = heading.to_lowercase();
    let chars = chars.chars().filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
    chars.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// The target of a link on the site. Files that exist only in the repository have no page, so links
/// to them lead to the top of the current page.
fn target(url: &str, is_page: impl Fn(&str) -> bool) -> String {
    let (file, rest) = url.split_at(url.find('#').unwrap_or(url.len()));
    // Strip `../`, because all pages of the site are in one directory.
    match file.trim_start_matches("../") {
        "" => url.to_owned(),
        file if is_page(file) => html_name(file) + rest,
        file if file.contains("://") => url.to_owned(),
        _ => "#".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::{anchor, render, target};

    #[test]
    fn a_page_is_rendered_with_links_that_work_here() {
        let text =
            "# Users & roles\n\nSee [TLS](tls.md#keys), [code](../src).\n\n| a |\n|---|\n| b |\n";
        let page = render(text, |name| name == "tls.md");
        assert_eq!(page.title, "Users & roles");
        assert!(page.text.contains("<h1 id=\"users--roles\">"), "{}", page.text);
        assert!(page.text.contains("href=\"tls.html#keys\"") && page.text.contains("href=\"#\""));
        assert!(page.text.contains("<table>"));
    }

    #[test]
    fn anchors_are_named_as_on_github() {
        assert_eq!(anchor("A public hub"), "a-public-hub");
        assert_eq!(anchor("`member add`, by hand"), "member-add-by-hand");
        assert_eq!(target("https://a.b/c#d", |_| false), "https://a.b/c#d");
        assert_eq!(target("../tls.md", |name| name == "tls.md"), "tls.html");
        assert_eq!(target("deploy/README.md#a", |_| true), "deploy.html#a");
    }
}
