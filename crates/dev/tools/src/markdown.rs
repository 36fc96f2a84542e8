//! The links and the headings of Markdown files, as GitHub understands them.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// The target of a link within the repository.
#[derive(Debug, PartialEq)]
pub(crate) struct Target<'a> {
    /// The path of a file or a directory, from the top of the repository.
    pub(crate) path: String,
    /// The id of a heading with its `#`, or nothing.
    pub(crate) fragment: &'a str,
}

impl<'a> Target<'a> {
    /// The target of a link in the file `from`; `None` if it leads to another site.
    pub(crate) fn of(url: &'a str, from: &str) -> Option<Self> {
        if url.contains("://") {
            return None;
        }
        let (file, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
        let mut parts: Vec<&str> = from.split('/').collect();
        if !file.is_empty() {
            parts.pop();
        }
        for part in file.split('/') {
            match part {
                "" | "." => {}
                ".." if parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
                part => parts.push(part),
            }
        }
        Some(Self { path: parts.join("/"), fragment })
    }
}

pub(crate) fn parse(text: &str) -> Parser<'_> {
    Parser::new_ext(text, Options::ENABLE_TABLES)
}

/// The URLs of all links and images.
pub(crate) fn urls(text: &str) -> Vec<String> {
    let url = |event| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
            Some(dest_url.into_string())
        }
        _ => None,
    };
    parse(text).filter_map(url).collect()
}

/// The ids of all headings, and of anchors in HTML.
pub(crate) fn anchors(text: &str) -> Vec<String> {
    let (mut parser, mut anchors) = (parse(text), Vec::new());
    while let Some(event) = parser.next() {
        if let Event::Start(Tag::Heading { level, .. }) = event {
            anchors.push(anchor(&plain(&until(&mut parser, TagEnd::Heading(level)))));
        } else if let Event::InlineHtml(tag) = event {
            let id = tag.strip_prefix("<a id=\"").and_then(|rest| rest.strip_suffix("\">"));
            anchors.extend(id.map(str::to_owned));
        }
    }
    anchors
}

/// Takes the events inside an element that has begun, and drops its end.
pub(crate) fn until<'a>(parser: &mut Parser<'a>, end: TagEnd) -> Vec<Event<'a>> {
    parser.take_while(|event| *event != Event::End(end)).collect()
}

/// The text of events, without its markup.
pub(crate) fn plain(events: &[Event<'_>]) -> String {
    let texts = events.iter().filter_map(|event| match event {
        Event::Text(text) | Event::Code(text) => Some(&**text),
        _ => None,
    });
    texts.collect()
}

/// The id of a heading.
pub(crate) fn anchor(heading: &str) -> String {
    let chars = heading.to_lowercase();
    let chars = chars.chars().filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
    chars.map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::{Target, anchors};

    #[test]
    fn anchors_are_named_as_on_github() {
        let text = "# A public hub\n\n```\n# code\n```\n\n## `member add`, by hand\n";
        assert_eq!(anchors(text), ["a-public-hub", "member-add-by-hand"]);
    }

    #[test]
    fn targets_are_paths_from_the_top() {
        let of = |url| Target::of(url, "docs/deploy/README.md").map(|to| to.path + to.fragment);
        assert_eq!(of("../tls.md#keys").unwrap(), "docs/tls.md#keys");
        assert_eq!(of("#systemd").unwrap(), "docs/deploy/README.md#systemd");
        assert_eq!(of("../../../../a").unwrap(), "../../a");
        assert_eq!(of("https://a.b/c#d"), None);
    }
}
