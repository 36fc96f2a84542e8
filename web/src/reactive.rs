//! Leptos's effects, memos and control flow, with boxed closures. The originals are compiled again
//! for each closure, which makes the page's module larger.

use std::any::Any;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use leptos::control_flow;
use leptos::prelude::*;

/// Makes the current effect run again when a memo changes. `Memo::track` is not enough, because a
/// memo that nobody reads is never computed, and so never changes.
pub fn follow<T: Send + Sync + 'static>(memo: Memo<T>) {
    memo.with(|_| ());
}

type Getter<T> = Box<dyn Fn() -> T + Send + Sync>;
type Item = Box<dyn Any + Send>;

pub(crate) fn effect(run: impl FnMut() + 'static) {
    Effect::new(Box::new(run) as Box<dyn FnMut()>);
}

pub(crate) fn memo<T: PartialEq + Send + Sync + 'static>(
    get: impl Fn() -> T + Send + Sync + 'static,
) -> Memo<T> {
    boxed_memo(Box::new(get))
}

fn boxed_memo<T: PartialEq + Send + Sync + 'static>(get: Getter<T>) -> Memo<T> {
    Memo::new(move |_| get())
}

/// The condition of a [`Show`].
pub struct Condition(Getter<bool>);

impl<F: Fn() -> bool + Send + Sync + 'static> From<F> for Condition {
    fn from(holds: F) -> Self {
        Self(Box::new(holds))
    }
}

#[component]
pub(crate) fn Show(
    #[prop(into)] when: Condition,
    #[prop(optional, into)] fallback: ViewFn,
    children: ChildrenFn,
) -> impl IntoView {
    view! { <control_flow::Show when=when.0 fallback>{children()}</control_flow::Show> }
}

/// A keyed list. Its items are told apart by a 64-bit hash of their keys.
#[component(transparent)]
pub(crate) fn For<T, I, K, V, Each, Key, Draw>(
    each: Each,
    key: Key,
    children: Draw,
) -> impl IntoView
where
    T: Send + 'static,
    I: IntoIterator<Item = T>,
    K: Hash,
    V: IntoView + 'static,
    Each: Fn() -> I + Send + Sync + 'static,
    Key: Fn(&T) -> K + Send + Sync + 'static,
    Draw: Fn(T) -> V + Send + Sync + 'static,
{
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let keyed = move |item: T| (hasher.hash_one(key(&item)), Box::new(item) as Item);
    let draw = move |item: Item| children(*item.downcast().expect("all items are a T")).into_any();
    boxed_list(Box::new(move || each().into_iter().map(&keyed).collect()), Arc::new(draw))
}

fn boxed_list(
    each: Getter<Vec<(u64, Item)>>,
    draw: Arc<dyn Fn(Item) -> AnyView + Send + Sync>,
) -> AnyView {
    view! { <control_flow::For each key=|item| item.0 children=move |item| draw(item.1)/> }
        .into_any()
}
