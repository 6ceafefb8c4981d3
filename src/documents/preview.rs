//! The plan for a pasted text, with everything that a user should know before applying it.

use std::collections::HashMap;

use serde_json::{Map, Value, json};

use chrono_flow_api::views::fields::fields;
use chrono_flow_api::views::jobs::in_words;
use chrono_flow_model::text::cut;
use chrono_flow_model::{JobId, JobSpec, Marks};

use super::calendars::Calendars;
use super::changes::{Change, differences};
use super::fields::MESSAGE_CHARS_MAX;
use super::import::release_2;
use super::kinds::World;
use super::names::There;
use super::pasted::{Pasted, Read, TEXT, YAML, hash};
use super::plan::{Action, Changes, Step};
use super::rehearsal::Rehearsal;
use super::turns::{self, Obstacles};
use super::{review, ties};

/// The most errors that are shown, and the most warnings.
const MESSAGES_MAX: usize = 1_000;
/// A message cuts a longer line.
const QUOTE_CHARS_MAX: usize = 200;

pub struct Preview {
    pub pasted: Pasted,
    /// See `Read::replaced`.
    pub replaced: Option<String>,
    /// The steps that the server will probably accept, in their order. There is a row for each.
    pub steps: Vec<Step>,
    pub rows: Vec<Row>,
    pub unchanged: usize,
    /// The parts of the text that are not applied.
    pub errors: Messages,
    pub warnings: Messages,
    /// Changes with the text, with the steps, and with the objects that they change.
    pub fingerprint: String,
}

/// A step for people.
#[derive(Default)]
pub struct Row {
    pub in_words: Option<String>,
    pub is_paused: bool,
    /// The next runs, or those that a paused job would have.
    pub runs: String,
    /// See `Change::diff`.
    pub diff: Vec<String>,
    /// The differences to the program that the job comes from.
    pub notes: Vec<String>,
}

pub struct Messages {
    /// The first ones, by position.
    pub shown: Vec<Message>,
    pub count: usize,
}

pub struct Message {
    /// For example `Line 12`. Empty if the message is about the whole text.
    pub place: String,
    /// The beginning of that line.
    pub quote: Option<String>,
    pub text: String,
}

/// The result of a step.
pub enum Outcome {
    /// With the id of a job, or the key that the server has created for a webhook.
    Done {
        job: Option<JobId>,
        signing_key: Option<String>,
    },
    Failed(String),
    Untried,
}

impl Preview {
    pub fn new(read: Read, there: &There, world: &World, mut rehearsal: Rehearsal, marks_of: impl Fn(JobId) -> Option<Marks>) -> Preview {
        let Read { pasted, mut documents, import, replaced } = read;
        let recognised = release_2::recognise(&mut documents.read, there);
        let mut plan = Changes::new(&documents.read, there, &[], world);
        plan.heed_marks(world.now, |id, _| marks_of(id));
        let mut warnings = review::warnings::all(&documents, &plan, there, recognised, world.now);
        warnings.extend(review::warnings::under_policies(&plan.steps, &rehearsal.policies));
        ties::arrange(&mut plan, there, true);
        let mut errors: Vec<_> = documents.broken.into_iter().chain(plan.wrong).map(|(place, why)| (place.to_string(), why)).collect();
        let mut warnings: Vec<_> = warnings.iter().map(|(place, warning)| (place.to_string(), warning.to_string())).collect();
        let mut notes: HashMap<String, Vec<String>> = HashMap::new();
        if let Some(import) = import {
            warnings.extend(import.advice_on_users().map(|advice| (String::new(), advice)));
            let place = |step: &Step| step.place.as_ref().map(ToString::to_string).unwrap_or_default();
            warnings.extend(plan.steps.iter().filter_map(|step| Some((place(step), clash(step)?))));
            errors.extend(import.failed);
            warnings.extend(import.lost);
            import.notes.into_iter().for_each(|[name, _, note]| notes.entry(name).or_default().push(cut(&note, MESSAGE_CHARS_MAX)));
        }
        let (mut obstacles, mut are_accepted) = (Obstacles::new(plan.unguarded), Vec::new());
        for step in turns::of(&mut plan.steps).flatten() {
            let checked = obstacles.check(step).and_then(|()| rehearsal.take(step));
            are_accepted.push(checked.is_ok());
            if let Err(why) = checked {
                obstacles.note_failure(step);
                let place = step.place.as_ref().map(ToString::to_string).unwrap_or_default();
                errors.push((place, format!("{} `{}`: {why}", step.kind.noun, step.name)));
            }
        }
        let steps: Vec<Step> = plan.steps.into_iter().zip(are_accepted).filter_map(|(step, is_in)| is_in.then_some(step)).collect();
        let mut notes_of = |step: &Step| match step.note {
            Some(note) => vec![format!("The job is {note}.")],
            None if step.kind.is_job() => notes.remove(&step.name).unwrap_or_default(),
            None => Vec::new(),
        };
        let marks = |step: &Step| step.known_job().and_then(|(id, _)| marks_of(id)).unwrap_or_default();
        let rows =
            steps.iter().map(|step| Row { notes: notes_of(step), ..row(step, world, &plan.calendars_after, &marks(step)) }).collect();
        let fingerprint = hash([pasted.text.clone(), pasted.yaml.clone()].into_iter().chain(steps.iter().map(identity)));
        let (errors, warnings) = (Messages::of(errors, &pasted), Messages::of(warnings, &pasted));
        Preview { pasted, replaced, steps, rows, unchanged: plan.unchanged, errors, warnings, fingerprint }
    }
}

/// Warns if an imported job takes the place of an existing one. The user has not chosen its name, so they may be unrelated.
fn clash(step: &Step) -> Option<String> {
    let changes = |names: &[&str]| step.changes.iter().any(|change| names.iter().any(|name| change.path.split('.').next() == Some(name)));
    let name = &step.name;
    match step.action {
        Action::Change if changes(&fields!(JobSpec, command, exec, http, container)) => Some(format!(
            "the job `{name}` exists and runs something else, and this plan replaces it. To keep both, change the name in the YAML, or \
             choose another folder"
        )),
        _ => None,
    }
}

/// A step with its object, without the fields that change by themselves, such as the number of jobs in a folder.
fn identity(step: &Step) -> String {
    json!([step.named_fields(), step.there.as_object().map(|there| step.kind.fields(there)), step.known_job()]).to_string()
}

fn row(step: &Step, world: &World, calendars: &Calendars, marks: &Marks) -> Row {
    let diff = if step.action == Action::Create {
        // An empty object in the place of each object gives one line for each inner field.
        let blank = |value: &Value| if value.is_object() { json!({}) } else { Value::Null };
        let nothing: Map<String, Value> = step.fields.iter().map(|(name, value)| (name.clone(), blank(value))).collect();
        differences(&nothing.into(), &step.fields.clone().into(), step.kind.schema()).iter().flat_map(Change::diff).collect()
    } else {
        step.changes.iter().flat_map(Change::diff).collect()
    };
    let Some(job) = step.job() else { return Row { diff, ..Row::default() } };
    let (in_words, is_paused) = (in_words(&job), !job.is_enabled);
    let runs = step.kind.runs(&json!(JobSpec { is_enabled: true, ..job }), &step.there, world.now, calendars, marks);
    Row { in_words, is_paused, runs, diff, notes: Vec::new() }
}

impl Messages {
    /// Each message comes with a position, such as `text:12 (document 2)`.
    fn of(all: Vec<(String, String)>, pasted: &Pasted) -> Messages {
        let files = [(TEXT, "", &pasted.text), (YAML, " of the YAML", &pasted.yaml)];
        let files = files.map(|(name, words, text)| (name, words, text.lines().collect::<Vec<_>>()));
        let line_of = |place: &str| {
            let (name, rest) = place.split_once(':')?;
            let line: usize = rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
            Some((files.iter().position(|(known, ..)| *known == name)?, line))
        };
        let (count, mut all) = (all.len(), all);
        all.sort_by_cached_key(|(place, _)| line_of(place));
        let message = |(place, text): (String, String)| {
            let (place, quote) = match line_of(&place) {
                Some((file, line)) => {
                    let (name, words, lines) = &files[file];
                    let rest = place[name.len() + 1..].trim_start_matches(|c: char| c.is_ascii_digit());
                    let quote = lines.get(line.wrapping_sub(1)).filter(|line| !line.trim().is_empty());
                    (format!("Line {line}{words}{rest}"), quote.map(|line| cut(line, QUOTE_CHARS_MAX)))
                }
                None if place == TEXT => ("The text".to_owned(), None),
                None => (place, None),
            };
            Message { place: cut(&place, QUOTE_CHARS_MAX), quote, text: cut(&text, MESSAGE_CHARS_MAX) }
        };
        Messages { shown: all.into_iter().take(MESSAGES_MAX).map(message).collect(), count }
    }
}
