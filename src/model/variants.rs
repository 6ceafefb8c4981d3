//! Lists the variants of an enum, so that nobody can forget a new one.

use strum::VariantArray;

/// All variants, in the order of their declaration. It is an array, because the constants `ALL` of releases are arrays.
pub const fn variants<T: VariantArray + Copy, const N: usize>() -> [T; N] {
    *T::VARIANTS.as_array().expect("the length is the number of variants")
}
