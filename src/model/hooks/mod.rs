//! Hooks: addresses at which another service starts one job. Pure.
//!
//! - `hook`: the setting. `call`: one request to it, and its results. `tests` has the tests.
//! - `verify` checks the sender on the raw bytes. Only then does `payload` read them.

mod call;
mod hook;
mod payload;
#[cfg(test)]
mod tests;
mod verify;

pub use call::{Call, CallCount, CallResult, HookAnswer, Refused};
pub use hook::{Hook, HookInfo, HookKey, NewHook, StoredHook, is_in_folder_of, is_key_path, key_path};
pub use payload::Selection;
pub use verify::{Verified, Verify, new_key};
