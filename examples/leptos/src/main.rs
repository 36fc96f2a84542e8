//! A to-do list whose data is in this browser, or on a server.

mod app;
pub mod kvorum;
#[cfg(test)]
mod tests;
mod todo;

use leptos::prelude::*;

use crate::app::App;
use crate::kvorum::Client;

/// The URL of the server, from the environment of the build.
const SERVER: Option<&str> = option_env!("TODOS_SERVER");

fn main() {
    wasm_bindgen_futures::spawn_local(async {
        let client = match SERVER {
            Some(url) => Client::connect(url),
            None => Client::open_store("todos").await,
        };
        let place = SERVER.unwrap_or("this browser");
        match client {
            Ok(client) => mount_to_body(move || view! { <App client place /> }),
            Err(error) => mount_to_body(move || {
                view! { <p role="alert">"The list cannot be opened: " {error.message}</p> }
            }),
        }
    });
}
