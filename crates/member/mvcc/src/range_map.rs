//! A map from key ranges, which finds the ranges that contain a key: an interval tree.
//!
//! It is an AVL tree in the order of the ranges' starts. Each node also knows the furthest end in
//! its subtree, so a search skips the subtrees that end before its key:
//!
//! ```text
//!                 [d, f) up to z
//!                ╱              ╲                 a search for e visits [d, f) and [m, z),
//!      [a, c) up to c       [m, z) up to z        and finds the first
//! ```

use std::cmp::Ordering;

use api::Bytes;

use crate::key_range::KeyRange;

/// The exclusive end of a range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RangeEnd {
    /// The range ends before this key.
    Before(Bytes),
    /// The range has all later keys.
    Open,
}

impl RangeEnd {
    /// Whether `key` comes before this end.
    pub fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < end.as_ref(),
            Self::Open => true,
        }
    }
}

impl KeyRange {
    /// The inclusive start and the exclusive end.
    pub fn interval(&self) -> (Bytes, RangeEnd) {
        match self {
            Self::Key(key) => (key.clone(), RangeEnd::Before([&key[..], &[0]].concat().into())),
            Self::Range(start, end) => (start.clone(), RangeEnd::Before(end.clone())),
            Self::From(start) => (start.clone(), RangeEnd::Open),
        }
    }
}

/// Values by key ranges, which may overlap.
#[derive(Clone, Debug, Default)]
pub struct RangeMap<V> {
    root: Tree<V>,
}

type Interval = (Bytes, RangeEnd);
type Tree<V> = Option<Box<Node<V>>>;

#[derive(Clone, Debug)]
struct Node<V> {
    interval: Interval,
    value: V,
    /// The earlier and the later intervals. Invariant: their heights differ by at most one.
    children: [Tree<V>; 2],
    height: u8,
    /// Invariant: the furthest end in this subtree.
    reach: RangeEnd,
}

impl<V: Default> RangeMap<V> {
    /// Changes the value of a range, which is the default at first. The range stays in the map if
    /// `change` returns true.
    pub fn update(&mut self, range: &KeyRange, change: &mut dyn FnMut(&mut V) -> bool) {
        update(&mut self.root, range.interval(), change);
    }

    /// Visits the ranges that start at or before `key`, and whose end is far enough. What
    /// `is_far_enough` accepts, it must accept of all later ends.
    pub fn search<'a>(
        &'a self,
        key: &[u8],
        is_far_enough: &dyn Fn(&RangeEnd) -> bool,
        visit: &mut dyn FnMut(&'a RangeEnd, &'a V),
    ) {
        search(&self.root, key, is_far_enough, visit);
    }
}

fn search<'a, V>(
    tree: &'a Tree<V>,
    key: &[u8],
    is_far_enough: &dyn Fn(&RangeEnd) -> bool,
    visit: &mut dyn FnMut(&'a RangeEnd, &'a V),
) {
    let Some(node) = tree.as_deref().filter(|node| is_far_enough(&node.reach)) else { return };
    let (start, end) = &node.interval;
    let [earlier, later] = &node.children;
    search(earlier, key, is_far_enough, visit);
    if start.as_ref() <= key {
        if is_far_enough(end) {
            visit(end, &node.value);
        }
        search(later, key, is_far_enough, visit);
    }
}

/// Returns whether a node was added or removed.
fn update<V: Default>(
    tree: &mut Tree<V>,
    interval: Interval,
    change: &mut dyn FnMut(&mut V) -> bool,
) -> bool {
    let Some(node) = tree else {
        let mut value = V::default();
        let reach = interval.1.clone();
        if change(&mut value) {
            let children = [None, None];
            *tree = Some(Box::new(Node { interval, value, children, height: 1, reach }));
        }
        return tree.is_some();
    };
    let is_reshaped = match interval.cmp(&node.interval) {
        Ordering::Less => update(&mut node.children[0], interval, change),
        Ordering::Greater => update(&mut node.children[1], interval, change),
        Ordering::Equal if change(&mut node.value) => false,
        Ordering::Equal => {
            let [earlier, mut later] = std::mem::take(&mut node.children);
            *tree = match pop_first(&mut later) {
                Some(mut successor) => {
                    successor.children = [earlier, later];
                    Some(successor)
                }
                None => earlier,
            };
            true
        }
    };
    if is_reshaped {
        rebalance(tree);
    }
    debug_assert!(tree.as_ref().is_none_or(|node| node.is_valid_with_children()));
    is_reshaped
}

fn pop_first<V>(tree: &mut Tree<V>) -> Tree<V> {
    if let Some(first) = pop_first(&mut tree.as_mut()?.children[0]) {
        rebalance(tree);
        return Some(first);
    }
    let mut first = tree.take()?;
    *tree = first.children[1].take();
    Some(first)
}

/// Restores the invariants of a root whose children have changed.
fn rebalance<V>(tree: &mut Tree<V>) {
    let Some(node) = tree else { return };
    let high = usize::from(height(&node.children[1]) > height(&node.children[0]));
    let low = 1 - high;
    if height(&node.children[high]) <= height(&node.children[low]) + 1 {
        return node.summarize();
    }
    if let Some(child) = &mut node.children[high]
        && height(&child.children[low]) > height(&child.children[high])
    {
        child.rotate(low);
    }
    node.rotate(high);
}

fn height<V>(tree: &Tree<V>) -> u8 {
    tree.as_ref().map_or(0, |node| node.height)
}

impl<V> Node<V> {
    /// Lifts the child on this side into the place of its parent.
    fn rotate(self: &mut Box<Self>, side: usize) {
        let Some(mut other) = self.children[side].take() else { return };
        self.children[side] = other.children[1 - side].take();
        self.summarize();
        std::mem::swap(self, &mut other);
        self.children[1 - side] = Some(other);
        self.summarize();
    }

    /// Derives the height and the reach from the children.
    fn summarize(&mut self) {
        self.height = 1 + height(&self.children[0]).max(height(&self.children[1]));
        let reach = self.furthest_end();
        if *reach != self.reach {
            self.reach = reach.clone();
        }
    }

    fn furthest_end(&self) -> &RangeEnd {
        let reaches = self.children.iter().flatten().map(|child| &child.reach);
        reaches.fold(&self.interval.1, Ord::max)
    }

    /// Whether the invariants hold for the nodes that a rotation here changes.
    fn is_valid_with_children(&self) -> bool {
        self.is_valid() && self.children.iter().flatten().all(|child| child.is_valid())
    }

    fn is_valid(&self) -> bool {
        let [earlier, later] = self.children.each_ref().map(height);
        earlier.abs_diff(later) <= 1
            && self.height == 1 + earlier.max(later)
            && self.reach == *self.furthest_end()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Short keys of two letters, so that many ranges overlap or are equal.
    fn key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(prop::sample::select(vec![b'a', b'b']), 1..4).prop_map(Bytes::from)
    }

    fn range_end() -> impl Strategy<Value = Bytes> {
        prop_oneof![Just(Bytes::new()), Just(Bytes::from_static(b"\0")), key()]
    }

    /// The height of a tree, or `None` if it is not balanced.
    fn balanced_height<V>(tree: &Tree<V>) -> Option<u8> {
        let Some(node) = tree else { return Some(0) };
        let [a, b] = [balanced_height(&node.children[0])?, balanced_height(&node.children[1])?];
        (a.abs_diff(b) <= 1).then_some(1 + a.max(b))
    }

    proptest! {
        #[test]
        fn finds_the_ranges_that_contain_a_key(
            changes in prop::collection::vec((key(), range_end()), 1..80),
            looked_up in prop::collection::vec(key(), 10),
        ) {
            let mut map = RangeMap::<Option<KeyRange>>::default();
            let mut naive = BTreeSet::new();
            for (key, range_end) in &changes {
                // Removes the range if it exists, and adds it otherwise.
                let range = KeyRange::new(key, range_end);
                if !naive.remove(&range) {
                    naive.insert(range.clone());
                }
                map.update(&range, &mut |value| value.replace(range.clone()).is_none());
                prop_assert!(balanced_height(&map.root).is_some());
                for key in &looked_up {
                    let mut found = Vec::new();
                    map.search(key, &|end| end.is_after(key), &mut |_, it| found.extend(it));
                    found.sort_unstable();
                    let expected = naive.iter().filter(|range| range.contains(key));
                    prop_assert_eq!(found, expected.collect::<Vec<_>>());
                }
            }
            naive.iter().for_each(|range| map.update(range, &mut |_| false));
            prop_assert!(map.root.is_none());
        }
    }

    #[test]
    fn a_search_skips_the_ranges_that_do_not_contain_its_key() {
        let mut map = RangeMap::<()>::default();
        for n in 0..4000 {
            let key = |name| Bytes::from(format!("{name}{n:04}"));
            map.update(&KeyRange::Range(key("a"), key("b")), &mut |()| true);
            map.update(&KeyRange::Range(key("m"), key("m~")), &mut |()| true);
            map.update(&KeyRange::From(key("z")), &mut |()| true);
        }
        for (key, expected) in [("c", 0), ("m0000", 1), ("n", 0), ("z0001", 2)] {
            let key = key.as_bytes();
            let compared = Cell::new(0);
            let mut found = 0;
            let is_far_enough = |end: &RangeEnd| {
                compared.set(compared.get() + 1);
                end.is_after(key)
            };
            map.search(key, &is_far_enough, &mut |_, ()| found += 1);
            assert_eq!(found, expected);
            assert!(compared.get() < 100, "{} comparisons", compared.get());
        }
    }
}
