//! Recognises the engine of a browser, for differences that a page cannot test for.

/// Whether the browser is Safari, a browser on an iPhone or iPad, or another one with WebKit.
pub fn is_webkit(user_agent: &str) -> bool {
    user_agent.contains("AppleWebKit")
        && !["Chrome/", "Chromium/"].iter().any(|other| user_agent.contains(other))
}
