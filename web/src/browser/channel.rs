//! Messages between the tabs of one cluster in one browser.

use wasm_bindgen::prelude::*;
use web_sys::{BroadcastChannel, MessageEvent};

use super::js;

/// A message from one tab to the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TabMessage {
    /// The sender wants to run this member: please hand it over.
    HandOver(String),
    /// The name goes to another cluster: end your members.
    Rebinding,
    /// The name has gone to another cluster: load the page again.
    Rebound,
    /// The sender took, freed, started or stopped a member.
    Changed,
    /// The user has chosen another folder for the archive, or none.
    Archive,
}

impl TabMessage {
    fn to_js(&self) -> JsValue {
        match self {
            Self::HandOver(member) => {
                js::object(&[("type", "handover".into()), ("member", member.into())])
            }
            Self::Rebinding => js::object(&[("type", "rebinding".into())]),
            Self::Rebound => js::object(&[("type", "rebound".into())]),
            Self::Archive => js::object(&[("type", "archive".into())]),
            Self::Changed => js::object(&[("type", "changed".into())]),
        }
    }

    fn from_js(data: &JsValue) -> Option<Self> {
        match js::get_string(data, "type")?.as_str() {
            "handover" => Some(Self::HandOver(js::get_string(data, "member")?)),
            "rebinding" => Some(Self::Rebinding),
            "rebound" => Some(Self::Rebound),
            "archive" => Some(Self::Archive),
            "changed" => Some(Self::Changed),
            // A message from a tab of another build.
            _ => None,
        }
    }
}

/// The channel of one cluster's tabs.
pub(crate) struct Channel {
    inner: BroadcastChannel,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

impl Channel {
    /// Opens the channel. Returns nothing if the browser has no such channels.
    pub(crate) fn open(
        cluster: &str,
        mut on_message: impl FnMut(TabMessage) + 'static,
    ) -> Option<Self> {
        let inner = BroadcastChannel::new(&format!("kvorum/{cluster}")).ok()?;
        let on_message = Closure::new(move |event: MessageEvent| {
            if let Some(word) = TabMessage::from_js(&event.data()) {
                on_message(word);
            }
        });
        inner.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Some(Self { inner, _on_message: on_message })
    }

    /// Sends a message to the other tabs.
    pub(crate) fn send(&self, word: &TabMessage) {
        // This fails only on a closed channel, and this one is closed by dropping it.
        let _ = self.inner.post_message(&word.to_js());
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.inner.set_onmessage(None);
        self.inner.close();
    }
}
