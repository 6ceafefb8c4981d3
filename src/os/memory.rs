//! The memory of this process.

/// Returns free memory to the system. After a start or a snapshot, the C library keeps up to a quarter of the memory for itself.
pub fn give_back_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: malloc_trim takes a number, changes only free memory of the allocator, and can be called at any time.
    unsafe {
        libc::malloc_trim(0);
    }
}
