//! Replaces musl's `memcpy`, `memmove`, `memset` and `memcmp` on x86-64, in the program that links
//! this crate. On other targets it does nothing.
//!
//! musl copies with `rep movs`, which takes dozens of cycles to start and is slow backwards, and
//! compares byte by byte. Most calls of a server are short. These functions use only SSE2, which
//! every x86-64 processor has, and touch no byte outside of their arguments.
//!
//! musl's functions took an eighth of a get, and a fifth of the thread that restores. glibc would
//! tie the program to one distribution, and no published crate exports `memcpy`.
#![cfg(target_arch = "x86_64")]
#![cfg_attr(not(test), no_std)]
// The compiler must not turn these loops into calls of the functions that they implement.
#![no_builtins]

use core::arch::asm;
use core::arch::x86_64::__m128i;

/// What one round of a loop moves.
type Block = Pair<Pair<__m128i>>;
const BLOCK_BYTES: usize = size_of::<Block>();
/// From this length on, `rep movsb` and `rep stosb` are faster than a loop.
const REP_BYTES: usize = 2048;

/// C's names. Without optimisation, the functions would call `memcpy` themselves.
#[cfg(all(target_env = "musl", not(debug_assertions)))]
#[expect(clippy::undocumented_unsafe_blocks, reason = "C's contracts are those of the callees")]
mod exported {
    #[unsafe(no_mangle)]
    unsafe extern "C" fn memcpy(to: *mut u8, from: *const u8, count: usize) -> *mut u8 {
        unsafe { super::copy(to, from, count) };
        to
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memmove(to: *mut u8, from: *const u8, count: usize) -> *mut u8 {
        unsafe { super::copy(to, from, count) };
        to
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memset(to: *mut u8, byte: i32, count: usize) -> *mut u8 {
        unsafe { super::fill(to, byte as u8, count) };
        to
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memcmp(a: *const u8, b: *const u8, count: usize) -> i32 {
        unsafe { super::compare(a, b, count) }
    }
}

/// Copies `count` bytes. The two ranges may overlap.
///
/// # Safety
/// `from` must be valid for reads of `count` bytes, and `to` for writes of as many.
#[inline(always)]
pub unsafe fn copy(to: *mut u8, from: *const u8, count: usize) {
    // SAFETY: each arm's pattern is the range of lengths that its callee allows.
    unsafe {
        match count {
            0 => {}
            1 => *to = *from,
            2..4 => copy_ends::<u16>(to, from, count),
            4..8 => copy_ends::<u32>(to, from, count),
            8..16 => copy_ends::<u64>(to, from, count),
            16..=32 => copy_ends::<__m128i>(to, from, count),
            33..=64 => copy_ends::<Pair<__m128i>>(to, from, count),
            65..=128 => copy_ends::<Block>(to, from, count),
            _ if to.addr().wrapping_sub(from.addr()) >= count => copy_forward(to, from, count),
            _ => copy_backward(to, from, count),
        }
    }
}

/// Copies between one and two times the size of `T`. All bytes are read before any is written.
#[inline(always)]
unsafe fn copy_ends<T: Word>(to: *mut u8, from: *const u8, count: usize) {
    let last = count - size_of::<T>();
    // SAFETY: a `T` at 0 and one at `last` both lie within `count` bytes.
    unsafe {
        let (head, tail) = (T::load(from, 0), T::load(from, last));
        head.store(to, 0);
        tail.store(to, last);
    }
}

/// Copies a block or more, where `to` does not begin within the source.
#[inline(always)]
unsafe fn copy_forward(to: *mut u8, from: *const u8, count: usize) {
    let last = count - BLOCK_BYTES;
    // SAFETY: no block begins after `last`. The direction flag is clear, as the ABI demands.
    unsafe {
        // `rep movsb` is slow if the ranges are close to each other.
        if count >= REP_BYTES && from.addr().wrapping_sub(to.addr()) >= count {
            return asm!(
                "rep movsb",
                inout("rcx") count => _, inout("rdi") to => _, inout("rsi") from => _,
                options(nostack, preserves_flags),
            );
        }
        let (tail, mut at) = (Block::load(from, last), 0);
        while at < last {
            Block::load(from, at).store(to, at);
            at += BLOCK_BYTES;
        }
        tail.store(to, last);
    }
}

/// Copies a block or more, where `to` begins within the source.
#[inline(always)]
unsafe fn copy_backward(to: *mut u8, from: *const u8, count: usize) {
    // SAFETY: each block lies between 0 and `count`.
    unsafe {
        let (head, mut end) = (Block::load(from, 0), count);
        while end > BLOCK_BYTES {
            end -= BLOCK_BYTES;
            Block::load(from, end).store(to, end);
        }
        head.store(to, 0);
    }
}

/// Sets `count` bytes to `byte`.
///
/// # Safety
/// `to` must be valid for writes of `count` bytes.
#[inline(always)]
pub unsafe fn fill(to: *mut u8, byte: u8, count: usize) {
    let word = u64::from(byte) * 0x0101_0101_0101_0101;
    // SAFETY: each arm's pattern ensures that its value fits into `count` bytes.
    unsafe {
        let vector = core::arch::x86_64::_mm_set1_epi64x(word.cast_signed());
        match count {
            0 => {}
            1 => *to = byte,
            2..4 => repeat(to, word as u16, count),
            4..8 => repeat(to, word as u32, count),
            8..16 => repeat(to, word, count),
            16..BLOCK_BYTES => repeat(to, vector, count),
            BLOCK_BYTES..REP_BYTES => {
                repeat(to, Pair(Pair(vector, vector), Pair(vector, vector)), count)
            }
            _ => asm!(
                "rep stosb",
                inout("rcx") count => _, inout("rdi") to => _, in("al") byte,
                options(nostack, preserves_flags),
            ),
        }
    }
}

/// Covers `count` bytes, which hold a `T` or more, with copies of a value.
#[inline(always)]
unsafe fn repeat<T: Word>(to: *mut u8, value: T, count: usize) {
    let (last, mut at) = (count - size_of::<T>(), 0);
    // SAFETY: no value begins after `last`.
    unsafe {
        while at < last {
            value.store(to, at);
            at += size_of::<T>();
        }
        value.store(to, last);
    }
}

/// Compares `count` bytes: the result is negative if `a` sorts first, and 0 if both are equal.
///
/// # Safety
/// Both pointers must be valid for reads of `count` bytes.
#[inline(always)]
pub unsafe fn compare(a: *const u8, b: *const u8, count: usize) -> i32 {
    let mut at = 0;
    // SAFETY: each loop checks that its load ends within `count` bytes.
    unsafe {
        while count - at >= size_of::<u64>() {
            let (ours, theirs) = (u64::load(a, at), u64::load(b, at));
            if ours != theirs {
                return if ours.to_be() < theirs.to_be() { -1 } else { 1 };
            }
            at += size_of::<u64>();
        }
        while at < count {
            let (ours, theirs) = (u8::load(a, at), u8::load(b, at));
            if ours != theirs {
                return i32::from(ours) - i32::from(theirs);
            }
            at += 1;
        }
    }
    0
}

/// Bytes that are moved through registers, at any alignment. The caller of each method ensures that
/// the bytes at the offset `at` may be accessed.
trait Word: Copy {
    #[inline(always)]
    unsafe fn load(from: *const u8, at: usize) -> Self {
        // SAFETY: as the trait says.
        unsafe { from.add(at).cast::<Self>().read_unaligned() }
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut u8, at: usize) {
        // SAFETY: as the trait says.
        unsafe { to.add(at).cast::<Self>().write_unaligned(self) }
    }
}

impl Word for u8 {}
impl Word for u16 {}
impl Word for u32 {}
impl Word for u64 {}
impl Word for __m128i {}

/// Two words in a row. An array of them would be moved through the stack.
#[derive(Clone, Copy)]
struct Pair<T>(T, T);

impl<T: Word> Word for Pair<T> {
    #[inline(always)]
    unsafe fn load(from: *const u8, at: usize) -> Self {
        // SAFETY: both halves lie within the pair.
        unsafe { Self(T::load(from, at), T::load(from, at + size_of::<T>())) }
    }

    #[inline(always)]
    unsafe fn store(self, to: *mut u8, at: usize) {
        // SAFETY: both halves lie within the pair.
        unsafe {
            self.0.store(to, at);
            self.1.store(to, at + size_of::<T>());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARGIN: usize = 200;

    fn lengths() -> impl Iterator<Item = usize> {
        (0..=330).chain(REP_BYTES - 2..REP_BYTES + 2).chain([3 * REP_BYTES + 5])
    }

    fn pattern(length: usize) -> Vec<u8> {
        (0..length).map(|at| (at % 251) as u8).collect()
    }

    #[test]
    fn a_copy_is_exact_at_every_overlap() {
        for count in lengths() {
            let (before, middle) = (pattern(3 * count + 2 * MARGIN), count + MARGIN);
            let edges = [count.saturating_sub(1), count, count + 1];
            for distance in (0..70).chain(edges) {
                for to in [middle - distance, middle + distance] {
                    let (mut found, mut expected) = (before.clone(), before.clone());
                    expected.copy_within(middle..middle + count, to);
                    let bytes = found.as_mut_ptr();
                    // SAFETY: `copy_within` has checked both ranges.
                    unsafe { copy(bytes.add(to), bytes.add(middle), count) };
                    assert!(found == expected, "{count} bytes from {middle} to {to}");
                }
            }
        }
    }

    #[test]
    fn a_fill_sets_only_its_bytes() {
        for (count, at) in lengths().flat_map(|count| [(count, 64), (count, 67)]) {
            let (mut found, mut expected) = (pattern(count + MARGIN), pattern(count + MARGIN));
            expected[at..at + count].fill(0xfe);
            // SAFETY: the range was just checked.
            unsafe { fill(found.as_mut_ptr().add(at), 0xfe, count) };
            assert!(found == expected, "{count} bytes at {at}");
        }
    }

    #[test]
    fn the_first_difference_decides_and_bytes_are_unsigned() {
        for (count, at) in (0..40).flat_map(|count| (0..=count).map(move |at| (count, at))) {
            let (mut low, mut high) = (pattern(count + 2), pattern(count + 2));
            (low[at], low[at + 1], high[at], high[at + 1]) = (0x7f, 0xff, 0x80, 0);
            for (a, b) in [(&low, &high), (&high, &low), (&low, &low)] {
                // SAFETY: both have more than `count` bytes.
                let found = unsafe { compare(a.as_ptr(), b.as_ptr(), count) };
                assert_eq!(found.cmp(&0), a[..count].cmp(&b[..count]), "{at} of {count}");
            }
        }
    }
}
