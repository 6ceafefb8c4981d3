//! `chrono-flow cluster forgive-clock`

use serde_json::{Value, json};
use uuid::Uuid;

use crate::client::Outcome;
use crate::client::api::{Api, Ask};
use crate::client::failure::Failure;
use crate::client::screen::{Screen, note, text};

pub fn forgive(api: &Api, screen: &Screen, is_dry_run: bool, yes: bool) -> Outcome {
    let answer = api.get("/cluster/clock-wait")?;
    let wait = answer.json()?;
    if screen.is_json() {
        screen.json(&answer.text)?;
    } else {
        show(screen, &wait)?;
    }
    screen.flush()?;
    if wait["until"].is_null() || is_dry_run {
        return Ok(0);
    }
    if !yes && !screen.can_ask() {
        return Err(Failure::Usage("nothing was changed. To lift the wait without a question, add --yes".to_owned()));
    }
    if !yes && !screen.ask("Lift the wait?") {
        return Err(Failure::Failed("nothing was changed".to_owned()));
    }
    let ask = Ask::send("POST", "/cluster/forgive-clock", Some(json!({"until": wait["until"]})));
    api.call(&ask.header("idempotency-key", Uuid::new_v4().to_string()).repeatable())?;
    note("the wait is lifted; the jobs run again by their schedules");
    Ok(0)
}

fn show(screen: &Screen, wait: &Value) -> Result<(), Failure> {
    if wait["until"].is_null() {
        return screen.line("No job waits because of a clock.");
    }
    screen.line(format_args!("The clock was ahead. Jobs that wait until {}: {}.", screen.when(&wait["until"]), wait["jobs"]))?;
    screen.line("Their times from now until then are already decided. If you lift the wait, each of them runs again, with a new id.")?;
    let runs = wait["runs"].as_array().map_or(&[][..], Vec::as_slice);
    if !runs.is_empty() {
        screen.line("These have run, or may have, and will run a second time:")?;
        let row = |run: &Value| vec![text(&run["job_name"]), screen.when(&run["scheduled_at"]), text(&run["state"]), text(&run["id"])];
        screen.table(&["JOB", "SCHEDULED", "STATE", "RUN"], runs.iter().map(row).collect())?;
    }
    screen.line(match (wait["is_complete"] == true, runs.is_empty()) {
        (false, _) => "The list is not complete: there are more runs, or the database is down.",
        (true, true) => "None of them has run: all were skipped.",
        (true, false) => "All others were skipped.",
    })
}
