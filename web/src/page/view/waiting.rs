//! Shows what a pending request is waiting for, and how long it has waited.

use std::time::Duration;

use leptos::leptos_dom::helpers::IntervalHandle;
use leptos::prelude::*;

use crate::browser::time;
use crate::page::rules::outcome::{self, PendingRequest};
use crate::page::view::context::connection;
use crate::reactive::{effect, memo};

const TICK_INTERVAL: Duration = Duration::from_millis(100);

#[component]
pub(crate) fn Waiting(#[prop(into)] pending: Signal<Option<PendingRequest>>) -> impl IntoView {
    let connection = connection();
    let now = RwSignal::new(0.0);
    let clock = StoredValue::new(None::<IntervalHandle>);
    let stop = move || {
        if let Some(clock) = clock.try_update_value(Option::take).flatten() {
            clock.clear();
        }
    };
    effect(move || {
        stop();
        if pending.with(Option::is_some) {
            now.set(time::now_ms());
            let tick = move || now.set(time::now_ms());
            clock.set_value(set_interval_with_handle(tick, TICK_INTERVAL).ok());
        }
    });
    on_cleanup(stop);
    let text = memo(move || {
        let awaited = || {
            outcome::awaited(
                &connection.problems(),
                connection.is_reachable.get(),
                connection.has_leader.get(),
            )
        };
        pending.with(|pending| pending.as_ref()?.text(now.get(), &awaited()))
    });
    let description =
        move || text.with(|text| text.as_ref().map(|(description, _)| description.clone()));
    let how_long = move || text.with(|text| text.as_ref().map(|(_, duration)| duration.clone()));
    view! {
        <p class="waits" class:none=move || text.with(Option::is_none) role="status">
            <span>{description}</span>
            <span aria-hidden="true">{how_long}</span>
        </p>
    }
}
