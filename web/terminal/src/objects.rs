//! The objects of Kubernetes, for Keys: `web/assets/terminal-objects.js` calls these functions.

use std::cell::RefCell;
use std::rc::Rc;

use api::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s::{KeyPath, Object, Reader, Unreadable};
use wasm_bindgen::prelude::*;

use crate::io::{Io, Terminal};

thread_local! {
    /// The reader with the keys that the user has chosen. They are not among the terminal's files,
    /// because those are saved.
    pub(crate) static READER: RefCell<Rc<Reader>> = RefCell::default();
}

/// Decrypts with the keys of an `EncryptionConfiguration` from now on. Throws if it has none.
#[wasm_bindgen(js_name = useKeys)]
pub fn use_keys(config: &[u8]) -> Result<(), JsError> {
    READER.set(Rc::new(Reader::with_keys(config).map_err(|why| JsError::new(&why))?));
    Ok(())
}

/// Drops the keys that `useKeys` has got.
#[wasm_bindgen(js_name = forgetKeys)]
pub fn forget_keys() {
    READER.take();
}

/// An object as kubectl prints it, or a comment on why it cannot be read. `None` for a value that
/// is no object. The revision 0 leaves out the `resourceVersion`.
#[wasm_bindgen(js_name = readObject)]
#[must_use]
pub fn read_object(key: &[u8], value: &[u8], revision: f64) -> Option<String> {
    let mut object = match READER.with_borrow(|reader| reader.read(key, value, revision as i64)) {
        Ok(object) => object,
        Err(Unreadable::Foreign) => return None,
        Err(why) => return Some(format!("# This value is {why}.\n")),
    };
    object.hide_managed_fields();
    let note = (object.unknown_fields > 0).then(|| {
        let unknown = Object::unknown_fields_text(object.unknown_fields);
        format!("# {unknown}, and shown as `field NUMBER`.\n")
    });
    Some(note.unwrap_or_default() + &k8s::yaml(&object.json) + &secret_texts(&object))
}

/// A comment with those values of a Secret that are text, since kubectl prints them in base64.
fn secret_texts(object: &Object) -> String {
    let data = object.json["data"].as_object().filter(|_| object.text("/kind") == "Secret");
    let texts = data.into_iter().flatten().filter_map(|(name, value)| {
        Some((name, String::from_utf8(STANDARD.decode(value.as_str()?).ok()?).ok()?))
    });
    match &*k8s::yaml(&texts.collect()) {
        "{}\n" => String::new(),
        yaml => format!("# The data as text:\n#   {}\n", yaml.trim_end().replace('\n', "\n#   ")),
    }
}

/// Prints what `kubectl recover` does for the object with this key and value, at the revision `at`,
/// which is 0 for the newest.
#[wasm_bindgen]
pub async fn recover(key: String, value: Vec<u8>, at: f64, io: Io) {
    let object = match READER.with_borrow(|reader| reader.read(key.as_bytes(), &value, 0)) {
        Ok(object) => object,
        Err(why) => return io.complain(&format!("This value is {why}.")),
    };
    let name = object.text("/metadata/name");
    // Below a prefix that is not the default, only the key of a namespace tells where that ends.
    let is_namespace = (object.text("/apiVersion"), object.text("/kind")) == ("v1", "Namespace");
    let root = key.strip_suffix(&format!("namespaces/{name}")).filter(|_| is_namespace);
    let place =
        root.map_or(KeyPath::of(key.as_bytes()), |root| KeyPath::below(root, key.as_bytes()));
    let Some(place) = place else {
        let manifest = object.into_manifest();
        manifest.warnings.iter().for_each(|text| io.complain(&format!("Warning: {text}.\n")));
        manifest.failure.iter().for_each(|why| io.complain(&format!("Error: {why}.\n")));
        return io.print(&manifest.yaml());
    };
    let (revision, kind) = ((at as i64).to_string(), place.kind());
    let mut line = vec!["recover", "--etcd-prefix", place.root, "--rev", &revision];
    line.extend(place.namespace.into_iter().flat_map(|namespace| ["--namespace", namespace]));
    line.extend(["--", &kind, place.name]);
    let words: Vec<_> = line.into_iter().map(|word| Bytes::from(word.to_owned())).collect();
    let is_backup = io.backup().is_some();
    ctl::run(&Terminal::new(io, Vec::new(), is_backup), "kubectl", &words).await;
}
