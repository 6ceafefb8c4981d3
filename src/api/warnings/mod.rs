//! Finds likely mistakes in valid jobs and settings. The API, the pages, the plan of `apply` and `check` all ask here. Pure.
//!
//! - `action`: those in a command or a request. `script` splits a command for it, and `passwords` finds secrets in it.
//! - `times`: those in a schedule. `ties`: those in `after` and `needs`. `settings`: those in grants and targets.
//! - `deadline`: those in `notify.finish_by`. `secrets`: unknown names, and users that teams share.
//! - `last_success`: uses of `CHRONO_FLOW_LAST_SUCCESS_AT` where it has no value.
//! - `parameters`: one that may be missing in a path, or that chooses code.
//! - `expansion`: those of a request. `container`: those of an image and its arguments.
//!
//! A warning that is mostly wrong teaches people to ignore all. So in doubt, a check says nothing. No warning repeats a secret.

mod action;
mod container;
mod deadline;
mod expansion;
mod last_success;
mod parameters;
mod passwords;
mod script;
pub mod secrets;
pub mod settings;
mod ties;
pub mod times;

use chrono_flow_model::{Job, UnixMs, Warning};

pub use action::{carriage_return, reads_clock, shell_of_shebang};
pub use last_success::{reads_last_success, repair_lacks_last_success};
pub use ties::Around;

/// All warnings about a job that it does not silence.
pub fn of_job(job: &Job, around: &dyn Around, now: UnixMs) -> Vec<Warning> {
    let spec = &job.spec;
    // Most jobs need no agenda, and a plan can have very many.
    let has_days = spec.calendar.is_some() || !spec.business_days.is_empty();
    let agenda = has_days.then(|| around.agenda(job)).flatten();
    let mut all = action::warnings(spec);
    all.extend(action::idle_hides_failure(spec));
    all.extend(parameters::in_path(spec));
    all.extend(parameters::choose_code(spec));
    all.extend(expansion::warning(spec));
    all.extend(container::warnings(spec));
    all.extend(secrets::unknown(spec, around));
    all.extend(times::of_schedule(job, agenda.as_ref(), now));
    all.extend(times::catch_up_defeated(job, now));
    all.extend(ties::old_successes(spec, around, now));
    all.extend(ties::needs_itself(spec, around));
    all.extend(ties::not_on_same_worker(spec, around));
    all.extend(ties::files_not_shared(spec, around));
    all.extend(ties::excluding_edges(spec, around));
    all.extend(ties::undoes_unset(spec));
    all.extend(last_success::warning(spec, around));
    all.extend(deadline::warning(job, around, now));
    all.retain(|warning| !warning.is_among(&spec.ignore_warnings));
    all
}
