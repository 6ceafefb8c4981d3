//! Checks documents without a server. Objects that the documents only name may exist there, so stand-ins take their place.

use std::collections::HashSet;

use serde_json::{Value, json};

use crate::existing::There;
use crate::kinds::{AFTER, CALENDAR, Kind, LOCK, LOCKS, NEEDS, World};
use crate::names::{linked_jobs, named_shared, names};
use crate::plan::Changes;
use crate::rehearsal::Rehearsal;
use crate::{ties, turns};
use chrono_flow_model::input::tree::{Document, Documents, FilePosition};
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::{Code, Warning, form};

use super::warnings;

/// The parent of each stand-in for a job. No job has this name, so the stand-in may belong to any flow.
const UNKNOWN_PARENT: &str = "";
/// The number of warnings that suggest a similar name.
const SUGGESTIONS_MAX: usize = 20;

pub struct Findings {
    pub errors: Vec<(FilePosition, String)>,
    pub warnings: Vec<(FilePosition, Warning)>,
}

pub fn check(documents: &Documents, world: &World) -> Findings {
    let (there, absent) = stand_ins(&documents.read);
    let mut plan = Changes::new(&documents.read, &there, &[], world);
    let mut warnings = warnings::all(documents, &plan, &there, Vec::new(), world.now);
    warnings.extend(absent);
    ties::arrange(&mut plan, &there, true);
    let mut errors = [documents.broken.clone(), plan.wrong].concat();
    let mut rehearsal = Rehearsal::new("", &there);
    for step in turns::of(&mut plan.steps).flatten() {
        let refusal = rehearsal.take(step).err().map(|why| format!("{} `{}`: {why}", step.kind.noun, step.name));
        errors.extend(step.place.clone().zip(refusal));
    }
    Findings { errors, warnings }
}

/// The stand-ins, and a warning for each name without a document.
fn stand_ins(documents: &[Document]) -> (There, Vec<(FilePosition, Warning)>) {
    let (mut there, mut warnings, mut defined) = (There::new(), Vec::new(), HashSet::new());
    for Document { fields, .. } in documents {
        let kind = Kind::of(fields);
        let Ok(name) = kind.name_in(fields) else { continue };
        defined.insert((kind.key, composed(&name)));
        // `***` stands for a secret that the server has.
        if kind.hidden_fields(fields).next().is_some() {
            there.insert((kind.key, name.into_owned()), Value::Object(fields.clone()).into());
        }
    }
    for document in documents {
        for (path, key, name) in named_by(document).into_iter().filter(|(_, key, name)| !defined.contains(&(*key, name.clone()))) {
            let kind = Kind::of_key(key);
            let suggest = || {
                let mut known: Vec<&str> = defined.iter().filter(|(other, _)| *other == key).map(|(_, name)| name.as_str()).collect();
                known.sort_unstable();
                let in_folder = known.iter().copied().find(|other| other.strip_suffix(&name).is_some_and(|folder| folder.ends_with('/')));
                in_folder.or_else(|| form::nearest(&name, &known)).map(|nearest| format!("Did you mean `{nearest}`?"))
            };
            let remedy = (warnings.len() < SUGGESTIONS_MAX).then(suggest).flatten().unwrap_or_else(|| "Check its name.".to_owned());
            let text = format!("The {} `{name}` has no document here. `apply` fails unless the server has it.", kind.noun);
            warnings.push((document.place_of(path), Code::NotInFiles.warn(text, remedy).at(path)));
            there.insert((key, name), if kind.is_job() { json!({AFTER: [UNKNOWN_PARENT]}) } else { json!({}) }.into());
        }
    }
    (there, warnings)
}

/// The field, the key of the kind, and the name of each object that a job or a hook refers to.
fn named_by(Document { fields, .. }: &Document) -> Vec<(&'static str, &'static str, String)> {
    if !Kind::of(fields).is_job() {
        return linked_jobs(fields).iter().map(|name| ("job", Kind::job().key, composed(name))).collect();
    }
    let jobs = [AFTER, NEEDS].into_iter().flat_map(|path| names(fields.get(path)).into_iter().map(move |name| (path, name)));
    let shared = named_shared(fields).into_iter().map(|(key, name)| (if key == LOCK { LOCKS } else { CALENDAR }, key, name));
    jobs.map(|(path, name)| (path, Kind::job().key, composed(&name))).chain(shared).collect()
}
