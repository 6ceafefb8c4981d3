//! Restricts engine and database to the rights of the caller. Handlers get only what the caller may see, and a refusal for everything that
//! the caller may not do. Engine and database are private to this folder, so a handler can't make a call that has no method here.
//!
//! - `checks` has `EngineGuard`, with the checks that all topics share. `jobs` and `runs` have its calls. `plan` keeps the plan that
//!   callers share. `spellings` finds names in another Unicode form.
//! - `topics` leads from it to the guard of each other topic, as in `engine.for_timers()`. These files have their calls: `job_changes`,
//!   `flows`, `calendars`, `occurrences`, `timers`, `notifications`, `secrets`, `rights`, `workers`, and `cluster` with `clock`.
//! - `history` has `StoreGuard`, which only reads.
//!
//! Invariants:
//! - The current folder of a job counts, according to the ledger, not the folder in the request. To move a job, the caller needs the right
//!   in both folders. A deleted job is in no folder, so only callers with rights on everything can see it.
//! - An object that the caller may not see does not exist for the caller.
//! - Only editors see secrets. If others send back the placeholder of a secret, the secret stays.
//! - An answer never depends on a value that the caller may not see.
//! - A preview passes the checks of its change. One function makes them, and its result is the only input of both: an `AllowedChange`, an
//!   `AllowedRepair`, or the engine of `to_backfill`. The dry run of a calendar is a flag of its change.
//! - The router has checked that the caller has the role of the route on some folder. A method without a check needs no more than that.

mod calendars;
mod checks;
mod clock;
mod cluster;
mod flows;
mod history;
mod job_changes;
mod jobs;
mod notifications;
mod occurrences;
mod plan;
mod rights;
mod runs;
mod secrets;
mod spellings;
mod timers;
mod topics;
mod workers;

pub use checks::EngineGuard;
pub use history::StoreGuard;
pub use job_changes::AllowedChange;
pub use rights::AuditPage;
pub use timers::TimerCursor;
