//! *Delete many* deletes only the keys that it has shown, and can put them back.

use wasm_bindgen_test::wasm_bindgen_test as test;

use crate::screen::Screen;

const STATUS: &str = "[role=tabpanel] [role=status]";

async fn previewing(prefix: &str) -> Screen {
    let screen = Screen::keys(&[("x/1", "one"), ("x/2", "two"), ("y", "other")]).await;
    screen.press("Delete many").await;
    screen.fill("#many-prefix", prefix).await;
    screen.press("Preview").await;
    screen
}

#[test]
async fn the_keys_of_the_preview_are_deleted() {
    let screen = previewing("x/").await;
    screen.says(".doomed", "x/1x/2").await;
    assert!(screen.stored("x/1").is_some());
    screen.press("Delete 2 keys").await;
    screen.says(STATUS, "Deleted 2 keys.").await;
    assert_eq!(["x/1", "x/2", "y"].map(|key| screen.stored(key).is_some()), [false, false, true]);
}

#[test]
async fn a_prefix_without_keys_offers_no_deletion() {
    let screen = previewing("z").await;
    screen.says(STATUS, "No key starts with this.").await;
    assert!(!screen.has(".doomed"));
}

#[test]
async fn a_long_preview_counts_the_rest() {
    let screen = previewing("z").await;
    for number in 0..20 {
        screen.member().put(format!("z{number}"), "");
    }
    screen.press("Preview").await;
    screen.says(".doomed", "and 12 more").await;
    assert!(screen.button("Delete 20 keys").is_some());
}

#[test]
async fn another_prefix_withdraws_the_preview() {
    let screen = previewing("x/").await;
    screen.says(".doomed", "x/1").await;
    screen.fill("#many-prefix", "y").await;
    assert!(screen.button("Delete 2 keys").is_none());
}

#[test]
async fn a_restore_withdraws_the_preview() {
    let screen = previewing("x/").await;
    screen.says(".doomed", "x/1").await;
    screen.view.replace_cluster();
    screen.until("the preview to go", || (!screen.has(".doomed")).then_some(())).await;
}

#[test]
async fn nothing_is_deleted_if_a_key_has_come_since_the_preview() {
    let screen = previewing("x/").await;
    screen.says(".doomed", "x/1").await;
    screen.member().put("x/3", "unseen");
    screen.press("Delete 2 keys").await;
    screen.says("[role=alert]", "have changed: preview again").await;
    assert!(["x/1", "x/3"].iter().all(|key| screen.stored(key).is_some()));
}

#[test]
async fn an_undo_skips_the_keys_that_were_put_since() {
    let screen = previewing("x/").await;
    screen.press("Delete 2 keys").await;
    screen.says(STATUS, "Deleted 2 keys.").await;
    screen.member().put("x/1", "newer");
    screen.click("button", "Undo deleting keys that start with").await;
    screen.says(STATUS, "1 key restored. 1 key skipped").await;
    assert_eq!(["x/1", "x/2"].map(|key| screen.stored(key).unwrap()), ["newer", "two"]);
}

#[test]
async fn a_preview_says_that_it_ignores_the_search() {
    let screen = previewing("x/").await;
    screen.fill("#search", "1").await;
    screen.says("[data-field=beyond-search]", "ignores the search for “1”").await;
}
