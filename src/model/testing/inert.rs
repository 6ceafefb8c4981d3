//! The hooks of a build for users: they read nothing and change nothing.

pub const IS_ON: bool = false;

#[inline(always)]
pub fn variable<T: std::str::FromStr>(_: &str) -> Option<T> {
    None
}

#[inline(always)]
pub fn bugs() -> u128 {
    0
}

pub fn set_bugs(_: u128) {}

pub fn die_at(_: &str) {}

#[inline(always)]
pub fn stall() {}
