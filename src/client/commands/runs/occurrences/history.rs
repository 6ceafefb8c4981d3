//! `chrono-flow job history`

use crate::api::Api;
use crate::cli::JobHistory;
use crate::commands::runs::describe::{due, work_took};
use crate::commands::runs::selection::job_id;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, or_empty, pairs};
use crate::times;
use chrono_flow_api::views::summaries::OccurrenceSummary;
use chrono_flow_model::OccurrenceResult;

pub fn list(api: &Api, screen: &Screen, command: &JobHistory) -> Outcome {
    let time = |typed: &Option<String>| typed.as_ref().map(|typed| times::instant(typed, screen.now).map(|at| at.to_string())).transpose();
    let filters = [
        ("result", (!command.results.is_empty()).then(|| command.results.join(","))),
        ("folder", command.folder.clone()),
        ("since", time(&command.since)?),
        ("until", time(&command.until)?),
    ];
    let query: Vec<_> = filters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    let path = job_id(api, command.job.as_ref())?.map_or("/occurrences".to_owned(), |job| format!("/jobs/{job}/occurrences"));
    let heading = ["DUE", "JOB", "RESULT", "#TOOK", "@RUN", "FOR DAY", "NOTES", "DETAILS"];
    match api.show_pages(screen, &path, &query, command.count, &heading, |it| row(screen, it)).map_err(Failure::or_server_is_older)? {
        false => Ok(0),
        true => Err(Failure::Incomplete("the database is unreachable: this list has only recent occurrences".to_owned())),
    }
}

fn row(screen: &Screen, it: OccurrenceSummary) -> Vec<String> {
    let parameters = pairs(&it.parameters);
    let repair = if it.result == OccurrenceResult::Done { "repaired" } else { "repair" };
    let notes = [(it.is_manual, "manual"), (it.is_partial, "partial"), (it.is_repaired, repair), (!parameters.is_empty(), &parameters)];
    vec![
        due(screen, &it),
        it.job_name.clone(),
        it.result.to_string(),
        or_empty(work_took(&it)),
        it.run_id.to_string(),
        or_empty(it.date),
        listed(notes.into_iter().filter(|(is_so, _)| *is_so).map(|(_, note)| note.to_owned())),
        or_empty(it.cause.map(|_| it.text)),
    ]
}
