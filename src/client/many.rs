//! Sends many requests in parallel. The server combines those that arrive together into one entry of its log, so a thousand requests need
//! only one fsync.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread;

use super::api::{AT_ONCE, Api};
use super::failure::Failure;

/// Calls a function for each item, in any order, and passes the results to `hear`. If no server is reachable, skips the remaining items.
pub fn each<T: Sync, R: Send>(
    api: &Api,
    things: &[T],
    act: impl Fn(&Api, &T) -> Result<R, Failure> + Sync,
    mut hear: impl FnMut(usize, Result<R, Failure>),
) {
    let (next, is_hopeless) = (AtomicUsize::new(0), AtomicBool::new(false));
    let (sender, outcomes) = sync_channel(AT_ONCE);
    thread::scope(|scope| {
        for _ in 0..AT_ONCE.min(things.len()) {
            let (api, sender, next, is_hopeless, act) = (api.another(), sender.clone(), &next, &is_hopeless, &act);
            scope.spawn(move || {
                while !is_hopeless.load(Ordering::Relaxed) {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some(thing) = things.get(index) else { return };
                    let outcome = act(&api, thing);
                    if matches!(outcome, Err(Failure::Unreachable(_))) {
                        is_hopeless.store(true, Ordering::Relaxed);
                    }
                    if sender.send((index, outcome)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        outcomes.into_iter().for_each(|(index, outcome)| hear(index, outcome));
    });
}
