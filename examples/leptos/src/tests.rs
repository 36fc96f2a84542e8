//! Runs the application in a browser, against a cluster of three members that fails on command.

use std::time::Duration;

use js_sys::{Date, Promise};
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::{wasm_bindgen_test, wasm_bindgen_test_configure};
use web_sys::{HtmlElement, HtmlInputElement};

use crate::app::App;
use crate::kvorum::testing::Cluster;
use crate::kvorum::{Condition, Error, Operation};
use crate::todo::{Change, Todo};

wasm_bindgen_test_configure!(run_in_browser);

const WAIT_TIMEOUT_MS: f64 = 30_000.0;

#[wasm_bindgen_test]
async fn the_list_survives_a_crash_of_the_leader() -> Result<(), Error> {
    let cluster = Cluster::start().await?;
    let (ann, bob) = (Page::open(&cluster), Page::open(&cluster));
    ann.add("milk");
    bob.shows("li span", &["milk"]).await;

    let crashed = cluster.fault("crash leader").await?;
    assert_eq!(crashed.len(), 1);
    ann.add("<b>bread</b>");
    bob.shows("li span", &["milk", "<b>bread</b>"]).await;
    bob.click("li input");
    ann.shows("li :checked + span", &["milk"]).await;
    ann.click("li button");
    bob.shows("li span", &["<b>bread</b>"]).await;
    cluster.close().await
}

#[wasm_bindgen_test]
async fn an_item_whose_answer_is_lost_is_added_once() -> Result<(), Error> {
    let cluster = Cluster::start().await?;
    let page = Page::open(&cluster);
    cluster.lose_next_answer().await?;
    page.add("milk");
    let message = "“milk” may not have been saved: etcdserver: request timed out";
    page.shows(".failure p", &[message]).await;

    page.click(".failure button");
    page.shows(".failure p", &[]).await;
    page.shows("[role=status]", &["Stored in a test"]).await;
    page.add("bread");
    page.shows("li span", &["milk", "bread"]).await;
    assert!(page.texts(".failure p").is_empty());
    cluster.close().await
}

#[wasm_bindgen_test]
async fn a_stale_change_does_not_bring_back_a_deleted_item() -> Result<(), Error> {
    let cluster = Cluster::start().await?;
    let (client, key) = (cluster.connect(), "todos/1");
    client.put(key, "milk").await?;
    let stored = client.get(key).await?.expect("the key was put");
    let is_unchanged = Condition { key, mod_revision: stored.mod_revision };
    assert!(client.txn(&[is_unchanged], &[Operation::Delete(key)]).await?);

    let outcome = Change::Save(Todo::from(stored).toggled()).apply(&client).await;
    let failure = outcome.expect_err("the item is gone");
    assert_eq!(failure.message, "“milk” was changed or deleted elsewhere.");
    assert_eq!(client.get(key).await?, None);
    cluster.close().await
}

/// The application in an element of its own, with a client of its own.
struct Page(HtmlElement);

impl Page {
    fn open(cluster: &Cluster) -> Self {
        let root: HtmlElement = document().create_element("div").expect("a div").unchecked_into();
        document().body().expect("a body").append_child(&root).expect("the div is new");
        let client = cluster.connect();
        mount_to(root.clone(), move || view! { <App client place="a test" /> }).forget();
        Self(root)
    }

    fn add(&self, text: &str) {
        self.find::<HtmlInputElement>("form input").set_value(text);
        self.click("form button");
    }

    fn click(&self, selector: &str) {
        self.find::<HtmlElement>(selector).click();
    }

    fn find<T: JsCast>(&self, selector: &str) -> T {
        self.0.query_selector(selector).ok().flatten().expect(selector).unchecked_into()
    }

    fn texts(&self, selector: &str) -> Vec<String> {
        let nodes = self.0.query_selector_all(selector).expect("a valid selector");
        (0..nodes.length()).filter_map(|index| nodes.get(index)?.text_content()).collect()
    }

    /// Waits until the elements that match the selector have these texts.
    async fn shows(&self, selector: &str, expected: &[&str]) {
        let deadline = Date::now() + WAIT_TIMEOUT_MS;
        while self.texts(selector) != expected && Date::now() < deadline {
            let pause = Promise::new(&mut |resume, _| {
                set_timeout(move || _ = resume.call0(&resume), Duration::from_millis(10));
            });
            JsFuture::from(pause).await.expect("the pause cannot fail");
        }
        assert_eq!(self.texts(selector), expected, "the page shows: {}", self.0.inner_text());
    }
}
