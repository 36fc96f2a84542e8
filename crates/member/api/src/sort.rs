//! A stable sort whose code all types share. Each use of the standard library's sorts adds
//! kilobytes to a wasm module, so they are only for long lists on which speed depends.

use std::cmp::Ordering;

/// Sorts items by a comparison. Equal items keep their order.
pub fn by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let sources = sorted_positions(items.len(), &|a, b| compare(&items[a], &items[b]));
    permute(sources, &mut |a, b| items.swap(a, b));
}

/// Sorts items by a key. Equal items keep their order.
pub fn by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    by(items, |a, b| key(a).cmp(&key(b)));
}

#[inline(never)]
fn sorted_positions(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut positions = Vec::from_iter(0..count);
    positions.sort_unstable_by(|a, b| compare(*a, *b).then(a.cmp(b)));
    positions
}

/// Moves the item at `sources[i]` to `i`, one cycle of the permutation after another.
#[inline(never)]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut at = start;
        loop {
            let source = std::mem::replace(&mut sources[at], at);
            if source == start {
                break;
            }
            swap(at, source);
            at = source;
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn short_lists_of_every_order_and_a_long_one_are_sorted_stably() {
        let digits = |n: u32, code: u32| Vec::from_iter((0..n).map(|at| code / n.pow(at) % n));
        let short = (0..=5_u32).flat_map(|n| (0..n.pow(n)).map(move |code| digits(n, code)));
        for keys in short.chain([(0..1000).map(|at| at * at % 37).collect()]) {
            let mut items = Vec::from_iter(keys.into_iter().enumerate());
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.1);
            super::by_key(&mut items, |item| item.1);
            assert_eq!(items, expected);
        }
    }
}
