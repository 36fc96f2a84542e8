//! The list of keys says what its rows are, and the form for transactions what it has done.

use api::Error;
use wasm_bindgen_test::wasm_bindgen_test as test;

use crate::screen::Screen;

const CAPTION: &str = "[data-field=caption]";

#[test]
async fn the_list_shows_an_earlier_revision_and_comes_back() {
    let screen = Screen::keys(&[("k", "one"), ("k", "two")]).await;
    screen.fill("#revision", "2").await;
    screen.says(CAPTION, "All keys as they were at revision 2. They do not change.").await;
    screen.says("[data-key=k]", "one").await;
    screen.press("Back to now").await;
    assert!(screen.has_focus("#search"));
    screen.says(CAPTION, "All keys, live").await;
    screen.says("[data-key=k]", "two").await;
}

#[test]
async fn a_value_that_could_not_be_read_is_reported_and_read_again() {
    let screen = Screen::keys(&[("k", "one"), ("k", "two")]).await;
    screen.says("[data-key=k]", "two").await;
    screen.member().serializable_error = Some(Error::Timeout);
    screen.fill("#revision", "2").await;
    screen.says("[data-field=read-error]", "timed out").await;
    screen.member().serializable_error = None;
    screen.says("[data-key=k]", "one").await;
    assert!(!screen.whole_text().contains("timed out"));
}

#[test]
async fn a_wrong_revision_leaves_no_rows() {
    for (revision, error) in
        [("99", "required revision is a future revision"), ("-5", "“-5” is not a revision")]
    {
        let screen = Screen::keys(&[("k", "one")]).await;
        screen.fill("#revision", revision).await;
        screen.says("[data-field=read-error]", error).await;
        assert!(!screen.has("[data-key]") && !screen.has(CAPTION));
    }
}

#[test]
async fn an_outage_drops_nothing_and_a_refusal_all_but_unsaved_text() {
    let screen = Screen::keys(&[("k", "stored")]).await;
    screen.edit("k").await;
    screen.fill("#value", "typed").await;
    screen.member().read_error = Some(Error::Timeout);
    screen.member().permit(Some(["", ""]));
    screen.says("[data-field=read-error]", "timed out").await;
    assert!(screen.has("[data-key=k]") && screen.has("[data-field=facts] dd"));
    screen.member().permit(Some(["other/", ""]));
    screen.says("[data-field=key-error]", "permission denied").await;
    screen.until_gone("[data-key], [data-field=facts] dd").await;
    assert_eq!(screen.value("#value"), "typed");
}

#[test]
async fn a_refused_list_of_leases_does_not_look_empty() {
    let screen = Screen::keys(&[]).await;
    screen.press("Leases").await;
    screen.says(".tool", "There are no leases").await;
    screen.member().permit(Some(["other/", ""]));
    screen.says("[data-field=leases-error]", "permission denied").await;
    assert!(!screen.whole_text().contains("There are no leases"));
}

#[test]
async fn a_transaction_says_which_branch_was_done() {
    let screen = Screen::keys(&[]).await;
    screen.press("Transaction").await;
    for (field, text) in [("If: key", "once"), ("Then: key", "once"), ("Then: value", "only")] {
        screen.fill(&format!("[aria-label='{field}']"), text).await;
    }
    for branch in ["“then” was done", "“else” was done"] {
        screen.press("Run it").await;
        screen.says(".told", branch).await;
    }
    assert_eq!(screen.member().get("once").map(|kv| kv.version), Some(1));
}
