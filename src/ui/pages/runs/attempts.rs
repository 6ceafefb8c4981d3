//! The attempts of one fire. Each retry names the attempt before it.

use maud::{Markup, html};

use chrono_flow_model::{Cause, Run, RunState, Trigger};

/// The attempts after `run`, in their order. If `known` has a run twice, the first one counts.
pub fn later<'a>(run: &'a Run, known: impl Iterator<Item = &'a Run> + Clone) -> impl Iterator<Item = &'a Run> {
    let next = move |run: &&'a Run| known.clone().find(|other| other.retry_of == Some(run.id) && other.attempt > run.attempt);
    std::iter::successors(Some(run), next).skip(1)
}

/// The attempts before `run`, in their order.
pub fn earlier<'a>(run: &'a Run, known: &'a [Run]) -> Vec<&'a Run> {
    let previous = |run: &&'a Run| known.iter().find(|other| run.retry_of == Some(other.id) && other.attempt < run.attempt);
    let mut earlier: Vec<&Run> = std::iter::successors(Some(run), previous).skip(1).collect();
    earlier.reverse();
    earlier
}

/// A link such as `Attempt 2 succeeded`.
pub fn result(attempt: &Run) -> Markup {
    let result = match attempt.state {
        _ if attempt.trigger == Trigger::MarkDone => Cause::MarkedDone.words().to_owned(),
        RunState::Queued | RunState::Staged => "waits to start".to_owned(),
        state if state.is_final() => state.in_the_past(),
        state => format!("is {}", state.name()),
    };
    html! { a href={ "/ui/runs/" (attempt.id) } { "Attempt " (attempt.attempt) " " (result) } }
}
