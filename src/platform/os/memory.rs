//! The memory of this process.
//!
//! A process with a ledger uses mimalloc, because the allocator of the C library would take a fifth of its time. The others stay with the
//! C library: mimalloc needs more memory, and does not start under a small `memory_max_bytes`.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicBool, Ordering};

use mimalloc::{Arena, MiMalloc, ReserveOptions, sys};

/// The C library grows larger blocks without a copy, and returns them to the system when they are freed.
const FAST_BYTES_MAX: usize = 4 << 20;

/// Every process of this program reserves up to this much for a table of mimalloc. It is not in use, but counts for `RLIMIT_DATA`.
pub const RESERVED_BYTES: u64 = 5 << 20;

/// mimalloc asks for huge pages, which make a large ledger faster. But a small one would use only a part of each, so it gets small pages.
const SMALL_PAGES_BYTES: usize = 64 << 20;

static IS_FAST: AtomicBool = AtomicBool::new(false);

/// The allocator of the program.
pub struct Allocator;

/// Takes further memory from mimalloc. Call it before a thread starts.
pub fn prefer_speed() {
    begin_with_small_pages();
    IS_FAST.store(true, Ordering::Relaxed);
}

/// mimalloc fills this arena before it makes another one. Turning huge pages off for the process would pass on to the commands of jobs.
fn begin_with_small_pages() {
    // SAFETY: no other thread reads the option yet. The advice is for the arena's own range, and changes no content.
    unsafe {
        let allowed = sys::mi_option_get(sys::mi_option_allow_thp);
        sys::mi_option_set(sys::mi_option_allow_thp, 0);
        let arena = Arena::reserve_from_os(SMALL_PAGES_BYTES, ReserveOptions { commit: true, ..ReserveOptions::default() });
        sys::mi_option_set(sys::mi_option_allow_thp, allowed);
        if let Some(arena) = arena {
            // Some systems give huge pages without being asked.
            let mut size = 0;
            let start = sys::mi_arena_area(arena.as_raw(), &mut size);
            libc::madvise(start, size, libc::MADV_NOHUGEPAGE);
        }
    }
}

fn is_fast() -> bool {
    IS_FAST.load(Ordering::Relaxed)
}

fn is_for_mimalloc(size: usize) -> bool {
    size <= FAST_BYTES_MAX && is_fast()
}

fn is_of_mimalloc(block: *mut u8) -> bool {
    // SAFETY: it looks the address up in a table, and accepts any address.
    is_fast() && unsafe { sys::mi_any_heap_contains(block.cast()) }
}

// SAFETY: each method passes its arguments on, and a block returns to the allocator that it came from.
#[allow(clippy::undocumented_unsafe_blocks, reason = "the comment above covers each method")]
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { if is_for_mimalloc(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { if is_for_mimalloc(layout.size()) { MiMalloc.alloc_zeroed(layout) } else { System.alloc_zeroed(layout) } }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { if is_of_mimalloc(block) { MiMalloc.dealloc(block, layout) } else { System.dealloc(block, layout) } }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe {
            if !is_of_mimalloc(block) {
                return System.realloc(block, layout, size);
            }
            if is_for_mimalloc(size) {
                return MiMalloc.realloc(block, layout, size);
            }
            let larger = System.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !larger.is_null() {
                larger.copy_from_nonoverlapping(block, layout.size());
                MiMalloc.dealloc(block, layout);
            }
            larger
        }
    }
}

/// Returns free memory to the system.
pub fn give_back_memory() {
    if is_fast() {
        mimalloc::collect(true);
    }
    #[cfg(target_env = "gnu")]
    // SAFETY: malloc_trim takes a number, changes only free memory of the allocator, and can be called at any time.
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_keeps_its_content_and_returns_to_its_own_allocator() {
        let layout = |size| Layout::from_size_align(size, 64).unwrap();
        // SAFETY: each block is used with its own layout, and freed once.
        unsafe {
            let early = Allocator.alloc(layout(100));
            prefer_speed();
            for (mut block, is_late) in [(early, false), (Allocator.alloc_zeroed(layout(100)), true)] {
                block.write_bytes(7, 100);
                let sizes = [100, 1_000, FAST_BYTES_MAX, FAST_BYTES_MAX + 1, 200];
                for (step, pair) in sizes.windows(2).enumerate() {
                    block = Allocator.realloc(block, layout(pair[0]), pair[1]);
                    assert_eq!(is_of_mimalloc(block), is_late && step < 2, "{pair:?}");
                    assert!(block.addr().is_multiple_of(64) && std::slice::from_raw_parts(block, 100) == [7; 100], "{pair:?}");
                }
                Allocator.dealloc(block, layout(200));
            }
        }
    }
}
