//! Messages between the tabs of this browser, and what a page does when the user leaves it or comes
//! back.

use litemap::LiteMap;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::PageTransitionEvent;

use super::Page;
use crate::browser::channel::{Channel, TabMessage};
use crate::rules::lifecycle::Lifecycle;
use crate::rules::plan::Binding;

impl Page {
    /// Listens to the other tabs.
    pub(super) fn join_tabs(self) {
        let channel = Channel::open(&self.address().cluster, move |word| self.handle(word));
        self.channel.set_value(channel);
    }

    pub(super) fn broadcast(self, word: &TabMessage) {
        self.channel.with_value(|channel| {
            if let Some(channel) = channel {
                channel.send(word);
            }
        });
    }

    fn handle(self, word: TabMessage) {
        match word {
            TabMessage::HandOver(name) => self.hand_over(name),
            TabMessage::Rebinding => drop(self.terminate_all_workers()),
            TabMessage::Rebound => {
                // This fails only if the page is being closed.
                let _ = window().location().reload();
            }
            TabMessage::Archive => self.folder_changed(),
            TabMessage::Changed => spawn_local(self.refresh_locks()),
        }
    }

    /// A browser may keep a page that the user has left, to show it again soon. The page's Workers
    /// are frozen then, and still hold their locks and files. So a page lets go of everything when
    /// it is left. It also stops listening to the other tabs, because a browser does not keep a
    /// page that it would have to wake for a message.
    pub(super) fn follow_visits(self) {
        let before: StoredValue<LiteMap<String, Lifecycle>> = StoredValue::new(LiteMap::new());
        let left = window_event_listener_untyped("pagehide", move |_| {
            before.set_value(self.terminate_all_workers());
            self.disconnect();
            self.channel.set_value(None);
        });
        let shown = window_event_listener_untyped("pageshow", move |event| {
            use wasm_bindgen::JsCast;
            let kept =
                event.dyn_ref::<PageTransitionEvent>().is_some_and(PageTransitionEvent::persisted);
            if kept {
                // Another cluster may have got the name meanwhile.
                self.binding.set(Binding::Unknown);
                self.connect();
                if self.source.hosts() {
                    self.join_tabs();
                }
                self.take_again(before.get_value());
            }
        });
        on_cleanup(move || {
            left.remove();
            shown.remove();
        });
    }
}
