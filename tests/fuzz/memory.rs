//! Measures the heap memory of a thread.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

thread_local! {
    static HELD: Cell<isize> = const { Cell::new(0) };
    static MOST: Cell<isize> = const { Cell::new(0) };
}

fn count(bytes: isize) {
    // Not possible while a thread ends.
    let _ = HELD.try_with(|held| {
        held.set(held.get() + bytes);
        MOST.try_with(|most| most.set(most.get().max(held.get())))
    });
}

// SAFETY: all calls are passed on unchanged to the system's allocator.
#[allow(clippy::undocumented_unsafe_blocks, reason = "the comment above covers each method")]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, place: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        unsafe { System.dealloc(place, layout) }
    }
    unsafe fn realloc(&self, place: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // For a moment, both blocks may exist.
        count(size as isize);
        let moved = unsafe { System.realloc(place, layout, size) };
        count(-(layout.size() as isize));
        moved
    }
}

/// The memory of this thread from now on.
pub struct Counted {
    before: isize,
}

impl Counted {
    pub fn start() -> Counted {
        let before = HELD.get();
        MOST.set(before);
        Counted { before }
    }

    /// The maximum memory.
    pub fn most_held(self) -> usize {
        usize::try_from(MOST.get() - self.before).unwrap_or(0)
    }
}

#[test]
fn the_peak_of_memory_is_measured() {
    let counted = Counted::start();
    drop(vec![1u8; 3_000_000]);
    drop(vec![1u8; 2_000_000]);
    assert!((3_000_000..3_100_000).contains(&counted.most_held()));
}
