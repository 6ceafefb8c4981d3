//! Random numbers for tests, from fixed seeds or from those in the environment.

/// SplitMix64.
pub struct Random(pub u64);

#[allow(dead_code)] // Not every test uses all functions.
impl Random {
    #[allow(clippy::should_implement_trait, reason = "it never ends")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// A number in 0..n.
    pub fn below(&mut self, n: u64) -> u64 {
        self.next() % n
    }

    /// Returns true with this probability.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize]
    }
}

/// The seeds 1 to `count`. With CHRONO_FLOW_SEED, only this seed, or CHRONO_FLOW_SEEDS seeds from there on.
pub fn seeds(count: u64) -> impl Iterator<Item = u64> {
    let number =
        |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap_or_else(|_| panic!("{name} must be a number")));
    match number("CHRONO_FLOW_SEED") {
        Some(first) => first..first.saturating_add(number("CHRONO_FLOW_SEEDS").unwrap_or(1)),
        None => 1..count + 1,
    }
}

/// Prints the seed if a test panics.
pub struct OnPanic(pub u64);

impl Drop for OnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("repeat with CHRONO_FLOW_SEED={}", self.0);
        }
    }
}
