//! Counts the open connections of each caller. `/readyz` names the callers that connect in an outdated way.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::handshake::Name;

/// The problem of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Lag {
    /// It uses plain text although this node supports TLS.
    Plain,
    /// The caller still uses the old cluster secret.
    OldSecret,
}

#[derive(Default)]
pub struct Callers(Mutex<BTreeMap<(String, Option<Lag>), usize>>);

/// Represents one connection until it is dropped.
pub struct Call {
    key: (String, Option<Lag>),
    all: Arc<Callers>,
}

impl Callers {
    /// Returns also how many connections this caller has, in whatever way.
    pub(crate) fn enter(self: &Arc<Callers>, name: &Name, lag: Option<Lag>) -> (Call, usize) {
        let key = (name.to_string(), lag);
        let mut callers = self.lock();
        *callers.entry(key.clone()).or_default() += 1;
        let of_this = callers.range((key.0.clone(), None)..).take_while(|((name, _), _)| *name == key.0);
        let count = of_this.map(|(_, count)| count).sum();
        (Call { key, all: self.clone() }, count)
    }

    /// Names the callers with this problem.
    pub fn names(&self, wanted: Lag) -> Vec<String> {
        self.lock().keys().filter(|(_, lag)| *lag == Some(wanted)).map(|(name, _)| name.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, Option<Lag>), usize>> {
        // No code that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
