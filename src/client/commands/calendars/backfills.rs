//! `chrono-flow job backfill` and `chrono-flow backfill …`

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::api::{Api, ApiResponse, Ask};
use crate::cli::{BackfillCommand, Format, JobBackfill};
use crate::commands::find_job::Found;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, Waiting, note, or_empty, warn};
use crate::times;
use chrono_flow_api::views::calendars::BackfillOffer;
use chrono_flow_api::views::open::Open;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{BackfillPreview, BackfillRequest, BackfillState, ErrorCode, JobId, Only, RunId, UnixMs};

/// The number of times in a preview, unless it is wide.
const INSTANTS_SHOWN: usize = 10;
/// The first and the longest pause between two looks at the progress.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// A shorter text is more likely the id of a deleted job than the beginning of an id.
const PREFIX_CHARS_MIN: usize = 4;

/// A `Backfill`, perhaps of a newer server.
#[derive(Deserialize)]
struct Summary {
    id: RunId,
    job_id: JobId,
    job_name: String,
    from: UnixMs,
    until: UnixMs,
    only: Open<Only>,
    parallel_max: u32,
    state: Open<BackfillState>,
    cause: Option<String>,
    total: u64,
    open: u64,
    succeeded: u64,
    failed: u64,
    author: String,
    created_at: UnixMs,
    ended_at: Option<UnixMs>,
}

impl Summary {
    fn progress(&self) -> String {
        format!("{} of {} succeeded, {} failed, {} open", self.succeeded, self.total, self.failed, self.open)
    }

    fn in_words(&self) -> String {
        format!("{}: {}{}", self.state, self.progress(), or_empty(self.cause.as_ref().map(|cause| format!("; {cause}"))))
    }
}

/// The command that starts this backfill.
pub fn command_for(job: &str, BackfillOffer { from, until }: BackfillOffer) -> String {
    format!("chrono-flow job backfill --from {from} --until {until} {}", operand(job))
}

pub fn start(api: &Api, screen: &Screen, command: &JobBackfill) -> Outcome {
    let found = Found::look_up(api, &command.job)?;
    let time = |typed: &str| times::instant_in(typed, screen.now, Some(&found.job.spec.time_zone));
    let (from, only, parallel_max) = (time(&command.from)?, command.only, command.parallel_max);
    let send = |until, dry_run| {
        let request = BackfillRequest { from, until, only, parallel_max, dry_run };
        api.call(&Ask::send("POST", format!("{}/backfills", found.path()), Some(json!(request))).idempotent())
    };
    let answer = send(time(&command.until)?, true)?;
    let (preview, is_for_people) = (answer.read::<BackfillPreview>()?, !screen.is_json() && screen.format != Format::Name);
    if is_for_people {
        // If the reader has closed the pipe, the backfill still starts.
        let _ = show_preview(screen, &found, command, &preview).and_then(|()| screen.flush());
    }
    warn(&preview.warnings);
    // Programs get a backfill even if it has nothing to run.
    if command.dry_run || preview.total == 0 && is_for_people {
        return answer.show(screen, |preview: BackfillPreview| match preview.total {
            _ if !is_for_people => preview.instants.iter().try_for_each(|at| screen.line(at)),
            0 if preview.due > 0 && command.only == Only::Failed => {
                screen.line("there is nothing to run. `--only missing` takes the times of which nothing ran, such as skipped ones")
            }
            0 if preview.due > 0 => {
                screen.line("there is nothing to run. `--only failed` repeats failures, and `--only all` runs these times again")
            }
            0 => screen.line("there is nothing to run"),
            _ => screen.line("nothing was started (--dry-run)"),
        });
    }
    if !command.yes && !screen.asks_terminal() {
        return Err(Failure::Usage("nothing was started, because the command can't ask you here. Add --yes to start the backfill".into()));
    } else if !command.yes && !screen.ask_terminal("Start this backfill?") {
        note("nothing was started");
        return Ok(0);
    }
    // It ends where the preview did, however long the user took.
    let answer = send(preview.until, false)?;
    let Summary { id, .. } = answer.read()?;
    if is_for_people {
        note(format_args!("to follow it: chrono-flow backfill show {id} --wait"));
    }
    finish(api, screen, answer, command.wait, say)
}

fn show_preview(screen: &Screen, found: &Found, command: &JobBackfill, preview: &BackfillPreview) -> Result<(), Failure> {
    let zone = &found.job.spec.time_zone;
    let shown = |at: &UnixMs| times::on_the_wall(*at, zone);
    let count = if screen.format == Format::Wide { usize::MAX } else { INSTANTS_SHOWN };
    let mut instants: Vec<String> = preview.instants.iter().take(count).map(shown).collect();
    let rest = preview.total.saturating_sub(instants.len() as u64);
    instants.extend(preview.last.filter(|_| rest > 0).map(|last| format!("and {rest} more, up to {}", shown(&last))));
    let (only, parallel_max) = (Open::Known(command.only), command.parallel_max);
    screen.details(&[
        ("job", found.job.spec.name.clone()),
        ("from", format!("{} ({zone}, the time zone of the job)", shown(&preview.from))),
        ("until", format!("{} (not included)", shown(&preview.until))),
        ("runs", format!("{} of {} due times (--only {only}), at most {parallel_max} at once", preview.total, preview.due)),
        ("times", instants.join("\n")),
    ])
}

pub fn run(api: &Api, screen: &Screen, command: BackfillCommand) -> Outcome {
    let steer = |typed: &str, verb: &str| {
        let answer = api.call(&Ask::send("POST", format!("/backfills/{}/{verb}", look_up(api, typed)?), None).idempotent())?;
        finish(api, screen, answer, false, say)
    };
    match command {
        BackfillCommand::List { job } => {
            let job = job.map(|job| Found::look_up(api, &job)).transpose()?.map(|found| found.path());
            let row = |it: Summary| {
                let ([from, until], progress) = ([it.from, it.until].map(|at| times::local(at, &screen.zone)), it.progress());
                vec![it.id.to_string(), it.job_name, it.state.to_string(), from, until, progress, it.author, or_empty(it.cause)]
            };
            let heading = ["ID", "JOB", "STATE", "FROM", "UNTIL", "PROGRESS", "+AUTHOR", "+CAUSE"];
            api.get(or_empty(job) + "/backfills")?.show_table(screen, &heading, row)
        }
        BackfillCommand::Show { backfill, wait } => {
            finish(api, screen, api.get(format!("/backfills/{}", look_up(api, &backfill)?))?, wait, show)
        }
        BackfillCommand::Pause { backfill } => steer(&backfill, "pause"),
        BackfillCommand::Resume { backfill } => steer(&backfill, "resume"),
        BackfillCommand::Cancel { backfill } => steer(&backfill, "cancel"),
    }
}

/// Finds a backfill by its id, its job, or the beginning of its id.
pub fn look_up(api: &Api, typed: &str) -> Result<RunId, Failure> {
    if let Ok(id) = RunId::deserialize(json!(typed)) {
        return Ok(id);
    }
    let mut all: Vec<Summary> = api.get("/backfills")?.read()?;
    match Found::look_up(api, typed) {
        Ok(found) => {
            all.retain(|it| it.job_id == found.job.id);
            all.sort_by_key(|it| it.ended_at.is_some());
            all.truncate(all.partition_point(|it| it.ended_at.is_none()).max(1));
        }
        Err(absent) if absent.is(ErrorCode::NoSuchJob) => {
            all.retain(|it| typed.len() >= PREFIX_CHARS_MIN && it.id.to_string().starts_with(typed))
        }
        Err(other) => return Err(other),
    }
    match &all[..] {
        [only] => Ok(only.id),
        [] => Err(Failure::Failed(format!("no backfill has the id or the job `{typed}`; `chrono-flow backfill list` shows all"))),
        _ => Err(Failure::Usage(format!("`{typed}` matches several backfills: {}", some_of(all.iter().map(|it| it.id.to_string()))))),
    }
}

/// Prints a backfill, perhaps after waiting for its end.
fn finish(api: &Api, screen: &Screen, mut answer: ApiResponse, waits: bool, print: fn(&Screen, Summary) -> Result<(), Failure>) -> Outcome {
    let (mut backfill, mut waiting, mut pause) = (answer.read::<Summary>()?, Waiting::default(), PAUSE_MIN);
    while waits && backfill.ended_at.is_none() {
        waiting.say(backfill.in_words());
        std::thread::sleep(pause);
        answer = api.get(format!("/backfills/{}", backfill.id))?;
        (backfill, pause) = (answer.read()?, PAUSE_MAX.min(pause * 3 / 2));
    }
    drop(waiting);
    answer.show(screen, |backfill| print(screen, backfill))?;
    Ok(u8::from(waits && backfill.state != BackfillState::Succeeded))
}

fn say(screen: &Screen, it: Summary) -> Result<(), Failure> {
    match screen.format {
        Format::Name => screen.line(it.id),
        _ => screen.line(format_args!("backfill {} of `{}` {}", it.id, it.job_name, it.in_words())),
    }
}

fn show(screen: &Screen, it: Summary) -> Result<(), Failure> {
    screen.details(&[
        ("id", it.id.to_string()),
        ("job", it.job_name.clone()),
        ("state", it.in_words()),
        ("from", screen.when(it.from)),
        ("until", screen.when(it.until)),
        ("only", it.only.to_string()),
        ("parallel_max", it.parallel_max.to_string()),
        ("author", it.author),
        ("created_at", screen.when(it.created_at)),
        ("ended_at", screen.when(it.ended_at)),
        ("runs", format!("chrono-flow run list --backfill {}", it.id)),
    ])
}
