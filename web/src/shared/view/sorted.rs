//! A keyed list for sorted rows. When rows are inserted between others, Leptos's `For` remounts
//! many unchanged rows, and the browser has to lay them out again. This list never touches
//! unchanged rows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use api::Bytes;
use leptos::prelude::*;
use leptos::tachys::renderer::types::Element;
use leptos::tachys::view::any_view::{AnyView, AnyViewState};
use leptos::tachys::view::{Mountable, Render};

type Rows = BTreeMap<Bytes, Row>;

struct Row {
    state: AnyViewState,
    /// Owns the row's reactive values, which are disposed of when this is dropped.
    _owner: Owner,
}

/// Keeps one row for each key inside `parent`, which must be empty.
pub(crate) fn sorted(
    parent: impl Fn() -> Option<Element> + 'static,
    keys: Memo<Vec<Bytes>>,
    row: impl Fn(Bytes) -> AnyView + 'static,
) {
    let list = Owner::current().expect("called within a component");
    Effect::new(move |rows: Option<Rows>| {
        let mut rows = rows.unwrap_or_default();
        let keys = keys.get();
        let Some(parent) = parent() else { return rows };
        let wanted: BTreeSet<&Bytes> = keys.iter().collect();
        rows.retain(|key, row| {
            let stays = wanted.contains(key);
            if !stays {
                row.state.unmount();
            }
            stays
        });
        for key in keys {
            if !rows.contains_key(&key) {
                let owner = list.with(Owner::new);
                let mut state = owner.with(|| row(key.clone()).build());
                let next = rows.range::<Bytes, _>((Excluded(&key), Unbounded)).next();
                match next {
                    Some((_, next)) => {
                        next.state.insert_before_this_or_marker(&parent, &mut state, None);
                    }
                    None => state.mount(&parent, None),
                }
                rows.insert(key, Row { state, _owner: owner });
            }
        }
        rows
    });
}
