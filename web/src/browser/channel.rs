//! Broadcasts messages between the tabs of this browser that show the same cluster.

use wasm_bindgen::prelude::*;
use web_sys::{BroadcastChannel, MessageEvent};

use super::js;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TabMessage {
    /// Asks the tab that runs this member to hand it over to the sender.
    HandOver(String),
    /// The cluster's name is being given to another cluster. Receivers terminate their members.
    Rebinding,
    /// The cluster's name was given to another cluster. Receivers reload the page.
    Rebound,
    /// The sender has locked, unlocked, started or stopped a member.
    Changed,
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
            // Ignore unknown types: the other tab may run a different version of the page.
            _ => None,
        }
    }
}

pub(crate) struct Channel {
    inner: BroadcastChannel,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

impl Channel {
    /// Opens the channel. Returns `None` if the browser has no `BroadcastChannel`.
    pub(crate) fn open(
        cluster: &str,
        mut on_message: impl FnMut(TabMessage) + 'static,
    ) -> Option<Self> {
        let inner = BroadcastChannel::new(&format!("kvorum/{cluster}")).ok()?;
        let on_message = Closure::new(move |event: MessageEvent| {
            if let Some(message) = TabMessage::from_js(&event.data()) {
                on_message(message);
            }
        });
        inner.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        Some(Self { inner, _on_message: on_message })
    }

    pub(crate) fn send(&self, message: &TabMessage) {
        // This fails only on a closed channel, and the channel is open until it is dropped.
        let _ = self.inner.post_message(&message.to_js());
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.inner.set_onmessage(None);
        self.inner.close();
    }
}
