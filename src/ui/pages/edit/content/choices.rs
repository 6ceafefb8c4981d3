//! The fields of a job that exclude each other. Only the chosen ones are saved, and the input of the others is dropped only on request.

use jiff::Zoned;
use serde_json::{Map, Value};

use chrono_flow_model::input::fields::in_zone_of;

use super::field::{Field, fields_of, lies_in};
use super::fill::fill_all;
use super::mistake::Mistake;
use super::read::{Input, read, read_all};
use super::typed::Typed;

/// A group of radio buttons.
pub struct Choice {
    pub name: &'static str,
    pub options: &'static [Alternative],
}

pub struct Alternative {
    pub value: &'static str,
    pub label: &'static str,
    /// Its input, in a sentence.
    pub noun: &'static str,
    /// Its fields, or the objects that have them.
    pub paths: &'static [&'static str],
    /// The field that must not be empty, and the error.
    needs: Option<(&'static str, &'static str)>,
}

pub const WHEN: Choice = Choice {
    name: "when",
    options: &[
        Alternative {
            value: "schedule",
            label: "On a schedule",
            noun: "the schedule",
            paths: &["schedule"],
            needs: Some(("schedule", "type a schedule, or choose “Only on request”")),
        },
        Alternative {
            value: "at",
            label: "Once",
            noun: "the time of the single run",
            paths: &["at"],
            needs: Some(("at", "choose a date and a time")),
        },
        Alternative {
            value: "after",
            label: "After other jobs",
            noun: "the jobs before it",
            paths: &["after"],
            needs: Some(("after", "name at least one job")),
        },
        Alternative { value: "manual", label: "Only on request", noun: "", paths: &[], needs: None },
    ],
};

pub const WHAT: Choice = Choice {
    name: "what",
    options: &[
        Alternative {
            value: "command",
            label: "Command",
            noun: "the command and its shell",
            paths: &["command", "shell"],
            needs: Some(("command", "type the command to run")),
        },
        Alternative {
            value: "exec",
            label: "Program",
            noun: "the program",
            paths: &["exec"],
            needs: Some(("exec", "type the program to run")),
        },
        Alternative {
            value: "http",
            label: "HTTP request",
            noun: "the HTTP request",
            paths: &["http"],
            needs: Some(("http.url", "type the address of the request")),
        },
    ],
};

impl Choice {
    /// None for a form of an earlier release, in which all fields count.
    pub fn chosen(&self, typed: &Typed) -> Option<&Alternative> {
        self.options.iter().find(|option| typed.get(self.name) == Some(option.value))
    }
}

impl Alternative {
    pub fn has(&self, path: &str) -> bool {
        self.paths.iter().any(|outer| lies_in(path, outer))
    }

    pub fn has_input(&self, all: &[Field], typed: &Typed) -> bool {
        let mut mistakes = Vec::new();
        all.iter().any(|field| self.has(&field.path) && read(field, typed, None, &mut mistakes).is_some()) || !mistakes.is_empty()
    }
}

/// The form for a job. Its times are in the zone of the job, otherwise in that of `now`.
pub fn fill_job(schema: &Value, job: &Map<String, Value>, now: &Zoned) -> Typed {
    let all = fields_of(schema);
    let mut typed = fill_all(&all, job, &in_zone_of(job, now));
    let given = |choice: &Choice| choice.options.iter().find(|option| option.has_input(&all, &typed)).map(|option| option.value);
    let (when, what) = (given(&WHEN), given(&WHAT));
    // An empty form proposes a schedule.
    let is_empty = what.is_none() && !job.get("container").is_some_and(Value::is_object);
    typed.set(WHEN.name, when.unwrap_or(if is_empty { "schedule" } else { "manual" }));
    typed.set(WHAT.name, what.unwrap_or("command"));
    typed
}

/// The job in a form. `known` is the job that it replaces.
pub fn read_job(schema: &Value, typed: &Typed, known: &Map<String, Value>) -> Input {
    let all = fields_of(schema);
    let mut input = read_all(&all, typed, known);
    for choice in [&WHEN, &WHAT] {
        let Some(chosen) = choice.chosen(typed) else { continue };
        for other in choice.options.iter().filter(|option| option.value != chosen.value && option.has_input(&all, typed)) {
            input.fields.retain(|name, _| !other.has(name));
            input.mistakes.retain(|mistake| !other.has(&mistake.path));
            if !typed.all("discard").iter().any(|value| value == other.value) {
                let why = format!("you chose “{}”, but “{}” still has input. Tick the box to discard it", chosen.label, other.label);
                input.mistakes.push(Mistake::at(format!("{}.{}", choice.name, other.value), why));
            }
        }
    }
    input
}

/// An error for each choice that lacks its main field.
pub fn left_empty(schema: &Value, typed: &Typed) -> Vec<Mistake> {
    let all = fields_of(schema);
    let is_empty = |path: &str| {
        let mut mistakes = Vec::new();
        all.iter().any(|field| field.path == path && read(field, typed, None, &mut mistakes).is_none()) && mistakes.is_empty()
    };
    let needed = [&WHEN, &WHAT].into_iter().filter_map(|choice| choice.chosen(typed)?.needs);
    let is_in_image = |path: &str| ["command", "exec"].contains(&path) && !is_empty("container.image");
    needed.filter(|(path, _)| is_empty(path) && !is_in_image(path)).map(|(path, why)| Mistake::at(path, why)).collect()
}
