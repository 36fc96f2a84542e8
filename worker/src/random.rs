//! The source of all randomness in this module: the platform's Web Crypto API.
//!
//! The feature `js` of getrandom would do the same, but for all modules, and the module for Go has
//! no JavaScript.
#![cfg(target_arch = "wasm32")]

use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = crypto, js_name = getRandomValues, catch)]
    fn get_random_values(bytes: &mut [u8]) -> Result<(), JsValue>;
}

fn fill(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    get_random_values(bytes).map_err(|_| getrandom::Error::WEB_GET_RANDOM_VALUES)
}

getrandom::register_custom_getrandom!(fill);
