//! `chrono-flow run repeat` and `chrono-flow run mark-done`
//!
//! The server repeats any work that has ended, even if it is done. So the client first refuses a repeat that would probably do work
//! twice, and warns of other surprises. The server checks all the rest.
//!
//! - `look_up` finds the run that the user means. `repeat`: the request, and what the server says about its work.
//! - `guards`: the refusals. `warnings`: the warnings before the request.
//! - `send` makes the request, and shows its answer.

mod guards;
mod look_up;
mod repeat;
mod send;
mod warnings;

use crate::api::Api;
use crate::commands::runs::flows::advice;
use crate::commands::runs::start::read_pairs;
use crate::failure::Outcome;
use crate::screen::Screen;
use chrono_flow_api::views::runs::{MarkDone, RepeatRun};

use look_up::look_up;
use repeat::{Extent, Repeat, Work};
use send::Request;
pub use send::warn_of_old_defaults;

/// The user sees only the first refusal, so their order matters.
pub fn repeat(api: &Api, screen: &Screen, typed: &str, asked: RepeatRun, unknown: bool, wait: bool) -> Outcome {
    let id = look_up(api, screen, typed)?;
    let work = Work::read(api, &id);
    let mut repeat = Repeat { id, extent: Extent::of(asked), accepts_unknown: unknown, work };

    guards::refuse_second_repair(&repeat)?;
    guards::confirm_repeat_of_repaired_work(screen, &repeat)?;
    guards::refuse_work_that_may_be_done(&repeat)?;
    guards::refuse_root_that_has_become_step(api, &repeat)?;
    repeat.extent = repeat.extent.with_exact_name(api)?;
    // This comes before the last refusal, because it names the workers on which the user must check the lost parts.
    warnings::of_lost_work(&repeat.work);
    guards::refuse_lost_parts(&repeat)?;

    warnings::of_kept_work(api, &repeat);
    warnings::of_parts_that_run_again(&repeat);
    warnings::of_last_success(api, &repeat);
    send::send(api, screen, &repeat.id, Request::Repeat(repeat.extent.into_body()), wait)
}

pub fn mark_done(api: &Api, screen: &Screen, typed: &str, reason: String, values: &[String], wait: bool) -> Outcome {
    let mark = MarkDone { reason, values: read_pairs("--value", values)? };
    let id = look_up(api, screen, typed)?;
    advice::warn_of_cautions(api, &id, None);
    send::send(api, screen, &id, Request::MarkDone(mark), wait)
}
