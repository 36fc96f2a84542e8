//! The objects of Kubernetes, for Keys: `web/assets/terminal-objects.js` calls these functions.

use api::Bytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s::{Object, Unreadable};
use wasm_bindgen::prelude::*;

use crate::io::{Io, Terminal};

/// An object as kubectl prints it, or a comment on why it cannot be read. `None` for a value that
/// is no object. The revision 0 leaves out the `resourceVersion`.
#[wasm_bindgen(js_name = readObject)]
#[must_use]
pub fn read_object(value: &[u8], revision: f64) -> Option<String> {
    let mut object = match Object::read(value, revision as i64) {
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

/// Prints what `kubectl recover` does: for this version of an object, or for a namespace with its
/// objects at the revision `at`, which is 0 for the newest.
#[wasm_bindgen]
pub async fn recover(key: String, value: Vec<u8>, at: f64, io: Io) {
    let object = match Object::read(&value, 0) {
        Ok(object) => object,
        Err(why) => return io.complain(&format!("This value is {why}.")),
    };
    let name = object.text("/metadata/name");
    let is_namespace = (object.text("/apiVersion"), object.text("/kind")) == ("v1", "Namespace");
    match key.strip_suffix(&format!("/namespaces/{name}")).filter(|_| is_namespace) {
        Some(root) => {
            let line = [
                "recover",
                "--etcd-prefix",
                root,
                "--rev",
                &(at as i64).to_string(),
                "--",
                "namespace",
                name,
            ];
            let words = line.map(|word| Bytes::from(word.to_owned()));
            let is_backup = io.backup().is_some();
            ctl::run(&Terminal::new(io, Vec::new(), is_backup), "kubectl", &words).await;
        }
        None => {
            let manifest = object.into_manifest();
            manifest.warnings.iter().for_each(|text| io.complain(&format!("Warning: {text}.\n")));
            io.print(&manifest.yaml());
        }
    }
}
