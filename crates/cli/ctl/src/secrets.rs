//! Removes passwords and the keys of invitations from texts that people or logs get to see.

/// The replacement for a secret.
pub const HIDDEN: &str = "***";

/// The parameter of an invitation link that has its key.
const JOIN: &str = "join=";

/// Hides the passwords of all URLs in a text, and the keys of all invitation links.
pub fn hide_secrets(text: &str) -> String {
    let urls = map_after(text, "://", |url| {
        // A password may have any character, even one that it should have had escaped. A quote
        // ends the URL, so that a line of JSON stays valid.
        let word = url
            .split(|letter: char| letter.is_whitespace() || letter == '"')
            .next()
            .unwrap_or_default();
        let login = word.rfind('@').and_then(|at| Some((word[..at].split_once(':')?.0, at)));
        login.map(|(user, at)| format!("{user}:{HIDDEN}{}", &url[at..]))
    });
    map_after(&urls, JOIN, |key| {
        let rest = key.trim_start_matches(|letter: char| letter.is_ascii_hexdigit());
        // A value that only begins like a key, as in `--join=example.com`, is none.
        (key.len() - rest.len() >= 8).then(|| format!("{HIDDEN}{rest}"))
    })
}

/// An endpoint without `USER:PASSWORD@`, which etcd's clients ignore as well.
pub fn without_login(endpoint: &str) -> String {
    let start = endpoint.find("://").map_or(0, |at| at + "://".len());
    let (scheme, rest) = endpoint.split_at(start);
    let is_socket = endpoint.starts_with("unix:") || endpoint.starts_with("unixs:");
    match rest.rsplit_once('@').filter(|_| !is_socket) {
        // A path or a query must still be refused, but the text may also be a password.
        Some((before, after)) if before.contains(['/', '?', '#']) => {
            format!("{scheme}{HIDDEN}/{HIDDEN}@{after}")
        }
        Some((_, address)) => format!("{scheme}{address}"),
        None => endpoint.to_owned(),
    }
}

/// Lets `replace` change each piece of the text that follows a `marker`, up to the next one.
fn map_after(text: &str, marker: &str, replace: impl Fn(&str) -> Option<String>) -> String {
    let mut pieces = text.split(marker);
    let mut out = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        out += marker;
        out += replace(piece).as_deref().unwrap_or(piece);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_keys_are_hidden() {
        for (text, hidden) in [
            ("at http://ann:pw@h:1/ now", "at http://ann:***@h:1/ now"),
            ("http://a:1,https://ann:p/@:w@b:2", "http://a:1,https://ann:***@b:2"),
            ("'s3://ID:KEY@bucket' ws://u:ü@h", "'s3://ID:***@bucket' ws://u:***@h"),
            ("--join=http://h/#join=0123abcd99&from=a", "--join=http://h/#join=***&from=a"),
        ] {
            assert_eq!(hide_secrets(text), hidden);
        }
        for text in ["", "http://h:1 a:b@c", "http://ann@h:1", "--join=face.example", "://"] {
            assert_eq!(hide_secrets(text), text);
        }
    }

    #[test]
    fn endpoints_lose_their_login() {
        assert_eq!(without_login("https://ann:p@w@h:1"), "https://h:1");
        assert_eq!(without_login("ann:pw@h:1"), "h:1");
        for endpoint in ["h:1", "http://h:1/", "unix:///run/a@b.sock"] {
            assert_eq!(without_login(endpoint), endpoint);
        }
    }
}
