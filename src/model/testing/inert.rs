//! The hooks of a build for users: they read nothing and change nothing.

pub const IS_ON: bool = false;

#[inline(always)]
pub fn variable<T: std::str::FromStr>(_: &str) -> Option<T> {
    None
}

#[inline(always)]
pub fn has_bug(_: u8) -> bool {
    false
}

pub fn set_bug(_: u8, _: bool) {}

pub fn die_at(_: &str) {}

#[inline(always)]
pub fn stall() {}
