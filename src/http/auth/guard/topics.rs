//! The guards of the topics. `EngineGuard` has the calls for jobs and runs, and leads to each of these for the others.

use std::ops::Deref;

use super::checks::EngineGuard;

/// Declares the guard of one topic. It has the caller and the shared checks of its `EngineGuard`.
macro_rules! topic {
    ($guard:ident, $method:ident) => {
        pub struct $guard<'a>(&'a EngineGuard);

        impl EngineGuard {
            pub fn $method(&self) -> $guard<'_> {
                $guard(self)
            }
        }

        impl Deref for $guard<'_> {
            type Target = EngineGuard;

            fn deref(&self) -> &EngineGuard {
                self.0
            }
        }
    };
}

topic!(CalendarGuard, for_calendars);
topic!(ClusterGuard, for_cluster);
topic!(FlowGuard, for_flows);
topic!(HookGuard, for_hooks);
topic!(JobChangeGuard, for_job_changes);
topic!(NotificationGuard, for_notifications);
topic!(OccurrenceGuard, for_occurrences);
topic!(RightsGuard, for_rights);
topic!(SecretGuard, for_secrets);
topic!(TimerGuard, for_timers);
topic!(WorkerGuard, for_workers);
