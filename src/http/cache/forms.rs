//! Recognizes a form that a double click sends twice.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{self, BoxFuture};

use crate::auth::caller::Caller;
use crate::message::buffered::Buffered;
use crate::message::form::Form;
use crate::message::problem::Problem;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::team_threads;

/// If a browser sends the same form again within this time after the response, that is the second half of a double click.
const REPEATED_MS_MAX: u64 = 1_000;

type Answering = BoxFuture<'static, Result<Buffered, Problem>>;

struct Entry {
    caller: Arc<Caller>,
    form: Form,
    response: future::Shared<Answering>,
}

/// The last form of each caller, while it is handled and shortly after.
#[derive(Clone, Default)]
pub struct RecentForms(Arc<Mutex<Vec<Entry>>>);

impl RecentForms {
    /// At the second click, a browser drops its first request. So the first one continues in its own task, and the second one gets its
    /// response, which may have a key that is shown only once.
    pub fn once(&self, caller: &Arc<Caller>, form: Form, answering: Answering) -> future::Shared<Answering> {
        let mut entries = self.entries();
        if let Some(entry) = entries.iter().find(|entry| entry.caller == *caller && entry.form.repeats(&form)) {
            return entry.response.clone();
        }
        let response =
            team_threads::spawn(answering).map(|ended| ended.unwrap_or_else(|panic| Err(Problem::internal(panic)))).boxed().shared();
        entries.retain(|entry| entry.caller != *caller);
        entries.push(Entry { caller: caller.clone(), form, response: response.clone() });
        let (recent, own) = (self.clone(), response.clone());
        tokio::spawn(async move {
            let _ = own.clone().await;
            tokio::time::sleep(Duration::from_millis(REPEATED_MS_MAX)).await;
            recent.entries().retain(|entry| !entry.response.ptr_eq(&own));
        });
        response
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        // No code that can panic runs under this lock.
        self.0.locked()
    }
}
