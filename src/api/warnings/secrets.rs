//! The likely mistakes with secrets.

use chrono_flow_model::form::nearest;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::secrets::{named_by, places};
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{Code, EnvValue, JobSpec, Warning, WorkerId};

use super::ties::Around;

/// Maximum number of warnings about one job.
const UNKNOWN_MAX: usize = 10;

/// Only a server can find these, so no plan of the client has them.
pub fn unknown(job: &JobSpec, around: &dyn Around) -> Vec<Warning> {
    let check = |name: &str| {
        let others = around.secrets_instead_of(job, name)?;
        let text = format!("The secret `{name}` is not stored for this job, and no worker has a file for it. Every run will fail.");
        let known = Vec::from_iter(others.iter().map(|path| split(path).1));
        // `nearest` does not judge names as short as `db`.
        let swapped = || known.iter().copied().find(|known| known.chars().rev().eq(name.chars()));
        let remedy = match nearest(name, &known).or_else(swapped) {
            Some(meant) => format!("Did you mean `{meant}`?"),
            None => format!("Store it with `chrono-flow secret set {}`, or correct the name.", operand(&places(&job.name, name).next()?)),
        };
        let variable = job.env.iter().find(|(_, value)| matches!(value, EnvValue::Secret(its) if its == name));
        let other = if job.container.is_some() { "container.login" } else { "http" };
        Some(Code::UnknownSecret.warn(text, remedy).at(variable.map_or(other.to_owned(), |(variable, _)| format!("env.{variable}"))))
    };
    named_by(job).into_iter().filter_map(check).take(UNKNOWN_MAX).filter(|it| !it.is_among(&job.ignore_warnings)).collect()
}

/// For a secret whose runs can land on these workers under the same user as the commands of another top folder.
pub fn shared_user(path: &str, workers: &[WorkerId]) -> Option<Warning> {
    let names = names(workers);
    let text = format!("On {names}, other teams' commands can run as the same user as those of `{}`, and read its secrets.", split(path).0);
    let remedy = "Ask an admin for a user of your own (`--run-as`), or for workers that only your folder uses.";
    (!workers.is_empty()).then(|| Code::SharedUser.warn(text, remedy))
}

/// For a secret whose path is also that of a file on these workers.
pub fn file_wins(path: &str, workers: &[WorkerId]) -> Option<Warning> {
    let text = format!("On {}, the file `{path}` in --secrets-dir wins, so runs there don't get this value.", names(workers));
    (!workers.is_empty()).then(|| Code::FileWins.warn(text, "Delete the file, or change it too."))
}

fn names(workers: &[WorkerId]) -> String {
    Vec::from_iter(workers.iter().map(|worker| format!("`{worker}`"))).join(", ")
}
