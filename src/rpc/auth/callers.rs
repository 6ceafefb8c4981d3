//! Counts the open connections of each caller. `/readyz` names the callers that still use the old cluster secret.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use chrono_flow_platform::os::lock::Locked;

use super::handshake::Name;

/// The name of a caller, and whether it uses the old secret.
type Key = (String, bool);

#[derive(Default)]
pub struct Callers(Mutex<BTreeMap<Key, usize>>);

/// Represents one connection until it is dropped.
pub struct Call {
    key: Key,
    all: Arc<Callers>,
}

impl Callers {
    /// Returns also how many connections this caller has, with either secret.
    #[doc(hidden)]
    pub fn enter(self: &Arc<Callers>, name: &Name, has_old_secret: bool) -> (Call, usize) {
        let key = (name.to_string(), has_old_secret);
        let mut callers = self.lock();
        *callers.entry(key.clone()).or_default() += 1;
        let of_this = callers.range((key.0.clone(), false)..).take_while(|((name, _), _)| *name == key.0);
        let count = of_this.map(|(_, count)| count).sum();
        (Call { key, all: self.clone() }, count)
    }

    /// Names the callers that still use the old cluster secret.
    pub fn with_old_secret(&self) -> Vec<String> {
        self.lock().keys().filter(|(_, has_old_secret)| *has_old_secret).map(|(name, _)| name.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, usize>> {
        // No code that can panic runs under this lock.
        self.0.locked()
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut callers = self.all.lock();
        if let Some(count) = callers.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                callers.remove(&self.key);
            }
        }
    }
}
