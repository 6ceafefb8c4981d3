//! `chrono-flow job history`

use crate::api::Api;
use crate::cli::{Format, JobHistory};
use crate::commands::runs::describe::{due, work_took};
use crate::commands::runs::selection::job_id;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, note, or_empty, pairs};
use crate::{hints, times};
use chrono_flow_api::grid::{COLUMNS_MAX, Grid, WithSteps, folds};
use chrono_flow_api::views::summaries::OccurrenceSummary;
use chrono_flow_model::{JobFlow, JobId, Occurrence, OccurrenceResult};

use super::grid;

const ROWS_DEFAULT: u64 = 100;
/// A grid reads up to this many more occurrences to get past idle ones.
const IDLE_MAX: usize = 10_000;

pub fn list(api: &Api, screen: &Screen, command: &JobHistory) -> Outcome {
    let time = |typed: &Option<String>| typed.as_ref().map(|typed| times::instant(typed, screen.now).map(|at| at.to_string())).transpose();
    let filters = [
        ("result", (!command.results.is_empty()).then(|| command.results.join(","))),
        ("key", command.key.clone()),
        ("folder", command.folder.clone()),
        ("since", time(&command.since)?),
        ("until", time(&command.until)?),
    ];
    let query: Vec<_> = filters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    hints::unknown_folder(api, screen, command.folder.as_deref());
    let job = job_id(api, command.job.as_ref())?;
    let path = job.as_ref().map_or("/occurrences".to_owned(), |job| format!("/jobs/{job}/occurrences"));
    let root = job.and_then(|id| id.parse().ok().map(JobId)).filter(|_| screen.format == Format::Table && !command.list);
    let is_from_ledger = if let Some((grid, is_from_ledger)) = root.and_then(|root| read_grid(api, root, &path, &query, command.count)) {
        grid::print(screen, &grid)?;
        if let Some(until) = grid.older {
            note(format!("For older occurrences, add: --until {until}"));
        }
        is_from_ledger
    } else {
        let heading = ["DUE", "JOB", "RESULT", "#TOOK", "@RUN", "FOR DAY", "NOTES", "DETAILS"];
        let count = command.count.unwrap_or(ROWS_DEFAULT);
        api.show_pages(screen, &path, &query, count, &heading, |it| row(screen, it)).map_err(Failure::or_server_is_older)?
    };
    match is_from_ledger {
        false => Ok(0),
        true => Err(Failure::Incomplete("the database is unreachable: this list has only recent occurrences".to_owned())),
    }
}

/// The grid, and whether the database was down. None if the job is no root, or after any error: the list then reports it, or copes with a
/// deleted job, and with the results of a newer server.
fn read_grid(api: &Api, job: JobId, path: &str, query: &[(&str, String)], count: Option<u64>) -> Option<(Grid, bool)> {
    let flow: JobFlow = api.get(format!("/jobs/{job}/flow")).ok()?.read().ok()?;
    if flow.steps.len() < 2 || flow.steps[0].job_id != Some(job) {
        return None;
    }
    let columns = count.map_or(COLUMNS_MAX, |count| if count == 0 { usize::MAX } else { count as usize });
    let query = [query, &[("steps", "true".to_owned())]].concat();
    let is_enough = |all: &[Occurrence]| all.chunk_by(folds).count() > columns;
    let mut all = Vec::new();
    let mut is_from_ledger = false;
    // One more shows whether there are older ones. Only idle occurrences need the second, longer list.
    for limit in [columns.saturating_add(1), columns.saturating_add(IDLE_MAX)] {
        all.clear();
        let reading = api.pages_while(path, &query, limit as u64, |page| {
            all.extend(page.read::<Vec<WithSteps>>()?.into_iter().map(Occurrence::from));
            Ok(!is_enough(&all))
        });
        is_from_ledger = reading.ok()?;
        if all.len() < limit || is_enough(&all) {
            break;
        }
    }
    let unread = (all.len() >= columns.saturating_add(IDLE_MAX)).then_some(all.last()?.due_at);
    let grid = Grid::new(&flow, all, columns);
    Some((Grid { older: grid.older.or(unread), ..grid }, is_from_ledger))
}

fn row(screen: &Screen, it: OccurrenceSummary) -> Vec<String> {
    let parameters = pairs(&it.parameters);
    let repair = if it.result == OccurrenceResult::Done { "repaired" } else { "repair" };
    let origin = it.key.as_ref().map_or("manual".to_owned(), |key| format!("key {key}"));
    let notes =
        [(it.is_manual, origin.as_str()), (it.is_partial, "partial"), (it.is_repaired, repair), (!parameters.is_empty(), &parameters)];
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
