//! `/runs/search`: finds a text in the output of many runs, newest first.
//!
//! Output has no index, so a request reads it until it reaches one of its limits. Its cursor then names a run, or a line in a run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::StatusCode;
use hyper::header::LINK;
use tokio::time::timeout;
use uuid::Uuid;

use crate::api::lookup;
use crate::api::lookup::history::{self, Cursor};
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::{CURSOR, JOB, TEXT};
use chrono_flow_api::views::runs::{MatchingLine, OutputGap, OutputSearch};
use chrono_flow_model::limits::SEARCHED_CHARS_MAX;
use chrono_flow_model::{JobId, Run, RunId, RunState, Stream};
use chrono_flow_store::{RunCursor, RunSelection};
use chrono_flow_ui::output::{Findings, Gap, Grep, Match, Place, RunMatches};

use super::output::Reader;
use super::selection;

/// A request stops after this many runs, bytes of output, or matching lines, or after this time.
const RUNS_MAX: u64 = 10_000;
const BYTES_MAX: u64 = 32 * 1024 * 1024;
const LINES_MAX: u32 = 1_000;
const TIME_MAX: Duration = Duration::from_secs(2);
/// Output that takes longer to arrive counts as unreadable.
const READ_TIME_MAX: Duration = Duration::from_secs(3);
/// One read lists this many runs.
const LIST_ROWS: u32 = 500;
/// At most this many runs with dropped output are named, and as many with unreadable output.
const GAPS_MAX: u64 = 20;

/// `GET /runs/search`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let query = &request.query;
    let job = query.value(JOB, "the id of a job")?.map(JobId);
    let selection = selection::read(&context, query, job, &context.present()).await?;
    let search = OutputQuery::read(query, selection, query.limit()?.min(LINES_MAX) as usize, usize::MAX)?;
    let is_current = context.engine.for_cluster().catch_up().await;
    let findings = search.run(&context).await?;
    if job.is_some_and(|job| findings.runs == 0 && !context.engine.job_existed(job)) {
        return Err(lookup::absent(is_current));
    }
    let mut response = reply::json(StatusCode::OK, &view(&findings))?;
    if let Some((_, cursor)) = &findings.stop {
        reply::set(&mut response, LINK, &format!("</runs/search?{}>; rel=\"next\"", query.with_cursor(cursor)));
    }
    reply::mark(&mut response, is_current, findings.is_from_ledger);
    Ok(response)
}

fn view(findings: &Findings) -> OutputSearch {
    let line = |run: &Run, found: &Match| MatchingLine {
        run_id: run.id,
        job_id: run.job_id,
        job_name: run.job_name.clone(),
        scheduled_at: run.scheduled_at,
        line: found.line,
        stream: if found.stream == Stream::Stderr { "stderr" } else { "stdout" }.to_owned(),
        text: found.text.clone(),
    };
    let gap = |gap: &Gap| OutputGap { run_id: gap.run.id, job_name: gap.run.job_name.clone(), error: gap.error.clone() };
    let Findings { runs, bytes, cut_runs, unreadable_runs, .. } = *findings;
    let (searched_to, cursor) = findings.stop.clone().unzip();
    let matches = findings.matches.iter().flat_map(|of| of.lines.iter().map(move |found| line(&of.run, found))).collect();
    OutputSearch { matches, runs, bytes, cut_runs, unreadable_runs, gaps: findings.gaps.iter().map(gap).collect(), searched_to, cursor }
}

/// The end of the searched output: that of a run, or a line in it.
#[derive(Clone, Copy)]
struct Position {
    run: RunCursor,
    line: Option<Place>,
}

impl Position {
    fn read(text: &str) -> Result<Position, Problem> {
        let (run, line) = text.split_once('_').map_or((text, None), |(run, line)| (run, Some(line)));
        match (history::read_cursor(run), line.map(str::parse).transpose()) {
            (Ok(Cursor::After(run)), Ok(line)) => Ok(Position { run, line }),
            _ => Err(not_allowed(CURSOR, text, "the `cursor` of an earlier response to this search")),
        }
    }

    fn text(self) -> String {
        Cursor::After(self.run).to_string() + &self.line.map(|line| format!("_{line}")).unwrap_or_default()
    }

    /// The position after which the list of the remaining runs begins.
    fn after(self) -> RunCursor {
        let above = RunId(Uuid::from_u128(self.run.id.0.as_u128().saturating_add(1)));
        if self.line.is_some() { RunCursor { id: above, ..self.run } } else { self.run }
    }
}

/// A checked request.
pub struct OutputQuery {
    text: String,
    selection: RunSelection,
    from: Option<Position>,
    lines_max: usize,
    /// After this many matches, the rest of a run is skipped.
    lines_of_run_max: usize,
}

impl OutputQuery {
    /// Reads `text` and `cursor`.
    pub fn read(query: &Query, mut selection: RunSelection, lines_max: usize, lines_of_run_max: usize) -> Result<OutputQuery, Problem> {
        let text = query.one(TEXT)?.unwrap_or_default();
        // Lines are searched as people see them, so a control character would never match.
        if text.is_empty() || text.chars().count() > SEARCHED_CHARS_MAX || text.contains(|c: char| c.is_control() && c != '\t') {
            return Err(not_allowed(TEXT, text, &format!("1 to {SEARCHED_CHARS_MAX} characters of one line, without control characters")));
        }
        if selection.filter.states.is_empty() {
            selection.filter.states = RunState::launched();
        }
        let from = query.one(CURSOR)?.map(Position::read).transpose()?;
        Ok(OutputQuery { text: text.to_owned(), selection, from, lines_max, lines_of_run_max })
    }

    pub async fn run(&self, context: &Arc<Context>) -> Result<Findings, Problem> {
        let mut search = Search { context, query: self, began: Instant::now(), lines: 0, findings: Findings::default() };
        let stop = search.runs().await?.map(|position| (position.run.scheduled_at, position.text()));
        Ok(Findings { stop, ..search.findings })
    }
}

struct Search<'a> {
    context: &'a Arc<Context>,
    query: &'a OutputQuery,
    began: Instant,
    /// The number of matching lines so far.
    lines: usize,
    findings: Findings,
}

impl Search<'_> {
    /// Searches run after run. Returns the position at which a limit has stopped it.
    async fn runs(&mut self) -> Result<Option<Position>, Problem> {
        let (context, query) = (self.context, self.query);
        let mut after = query.from.map(Position::after);
        loop {
            let page = history::select(&context.store, &context.engine, &query.selection, after, LIST_ROWS).await?;
            self.findings.is_from_ledger |= page.is_from_ledger;
            let last = page.runs.last().map(|run| run.id).filter(|_| page.next.is_none());
            for run in page.runs {
                let (position, is_last) = (RunCursor::of(&run), Some(run.id) == last);
                let line = self.output(run, query.from.filter(|from| from.run == position).and_then(|from| from.line)).await;
                if line.is_some() || self.must_stop() && !is_last {
                    return Ok(Some(Position { run: position, line }));
                }
            }
            after = page.next;
            if after.is_none() || self.must_stop() {
                return Ok(after.map(|run| Position { run, line: None }));
            }
        }
    }

    fn must_stop(&self) -> bool {
        self.lines >= self.query.lines_max || self.findings.runs >= RUNS_MAX || self.has_read_enough()
    }

    fn has_read_enough(&self) -> bool {
        self.findings.bytes >= BYTES_MAX || self.began.elapsed() >= TIME_MAX
    }

    /// Searches the output of a run after the line `from`. Returns the line after which a limit has stopped it.
    async fn output(&mut self, run: Run, from: Option<Place>) -> Option<Place> {
        let (room, of_run) = (self.query.lines_max - self.lines, self.query.lines_of_run_max);
        let mut grep = Grep::new(&self.query.text, from, room.min(of_run));
        let read = self.read(&run, &mut grep).await;
        let has_more = grep.is_full() && of_run <= room;
        let stop = grep.last().filter(|_| read == Ok(false) && !has_more);
        // A run that takes several requests counts once.
        self.findings.runs += u64::from(from.is_none());
        if read.is_err() || from.is_none() && (run.output_truncated || grep.has_dropped()) {
            let count = if read.is_err() { &mut self.findings.unreadable_runs } else { &mut self.findings.cut_runs };
            *count += 1;
            if *count <= GAPS_MAX {
                self.findings.gaps.push(Gap { run: run.clone(), error: read.err() });
            }
        }
        let lines = grep.into_matches();
        self.lines += lines.len();
        if !lines.is_empty() {
            self.findings.matches.push(RunMatches { run, lines, has_more });
        }
        stop
    }

    /// Gives the output so far to `grep`. Returns whether it has searched all of it, or why the output can't be read.
    async fn read(&mut self, run: &Run, grep: &mut Grep) -> Result<bool, String> {
        match run.state {
            RunState::Queued | RunState::Staged => return Ok(true),
            RunState::Unreachable => return Err("its worker does not respond".to_owned()),
            state if state.is_final() && run.output_bytes == 0 && run.output_missing.is_none() => return Ok(true),
            _ => {}
        }
        let from = grep.last();
        let mut reader = Reader::new(self.context.clone(), run.id, from.map_or(0, |line| line.offset));
        loop {
            let page = timeout(READ_TIME_MAX, reader.next(Duration::ZERO)).await.map_err(|_| "it takes too long to read".to_owned())?;
            let page = page.map_err(|problem| problem.detail)?;
            for part in &page.parts {
                self.findings.bytes += part.bytes.len() as u64;
                grep.push(part);
            }
            if page.is_complete || page.parts.is_empty() {
                grep.close();
                return match grep.last() {
                    None if run.output_bytes > 0 && run.state.is_final() && !run.output_truncated => {
                        Err(run.output_missing.clone().unwrap_or_else(|| "the database does not have it".to_owned()))
                    }
                    _ => Ok(!grep.is_full()),
                };
            }
            // Without a new line, the next request would begin at the same place.
            if grep.is_full() || self.has_read_enough() && grep.last() != from {
                return Ok(false);
            }
            tokio::task::yield_now().await;
        }
    }
}
