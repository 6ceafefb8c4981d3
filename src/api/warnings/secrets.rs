//! The likely mistakes with secrets.

use chrono_flow_model::form::nearest;
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::secrets::{named_by, places};
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{Code, EnvValue, JobSpec, Warning, WorkerId};

use super::ties::Around;

/// Maximum number of warnings about one job.
const UNKNOWN_MAX: usize = 10;
/// A shorter value occurs in other text, as `prod` does in `products`.
const VALUE_CHARS_MIN: usize = 5;
/// The cost of `nearest` grows with the names, so it gets only the most likely ones, up to this size in all.
const COMPARED_BYTES_MAX: usize = 160;

/// Only a server can find these, so no plan of the client has them.
pub fn unknown(job: &JobSpec, around: &dyn Around) -> Vec<Warning> {
    let check = |name: &str| {
        let others = around.secrets_instead_of(job, name)?;
        let text = format!("The secret `{name}` is not stored for this job, and no worker has a file for it. Every run will fail.");
        let remedy = match meant(name, others.iter().map(|path| split(path).1).collect()) {
            Some(meant) => format!("Did you mean `{meant}`?"),
            None => format!("Store it with `chrono-flow secret set {}`, or correct the name.", operand(&places(&job.name, name).next()?)),
        };
        let variable = job.env.iter().find(|(_, value)| matches!(value, EnvValue::Secret(its) if its == name));
        let other = if job.container.is_some() { "container.login" } else { "http" };
        Some(Code::UnknownSecret.warn(text, remedy).at(variable.map_or(other.to_owned(), |(variable, _)| format!("env.{variable}"))))
    };
    named_by(job).into_iter().filter_map(check).take(UNKNOWN_MAX).filter(|it| !it.is_among(&job.ignore_warnings)).collect()
}

/// The known name of which `name` is probably a typo.
fn meant<'a>(name: &str, mut known: Vec<&'a str>) -> Option<&'a str> {
    known.sort_by_cached_key(|known| differing_bytes(name, known));
    let mut bytes = 0;
    let affordable = Vec::from_iter(known.iter().copied().take_while(|known| {
        bytes += known.len();
        bytes <= COMPARED_BYTES_MAX
    }));
    // `nearest` judges neither very long names, nor those as short as `db`.
    let slipped = || known.first().copied().filter(|known| name.len() > COMPARED_BYTES_MAX / 4 && differing_bytes(name, known) <= 2);
    let swapped = || known.iter().copied().find(|known| known.chars().rev().eq(name.chars()));
    slipped().or_else(|| nearest(name, &affordable)).or_else(swapped)
}

/// The size of the longer name, without the beginning and the end that both share.
fn differing_bytes(one: &str, other: &str) -> usize {
    let is_same = |(one, other): &(u8, u8)| one.eq_ignore_ascii_case(other);
    let beginning = one.bytes().zip(other.bytes()).take_while(is_same).count();
    let end = one.bytes().rev().zip(other.bytes().rev()).take_while(is_same).count();
    one.len().max(other.len()) - (beginning + end).min(one.len()).min(other.len())
}

/// Only for the one who sets the value. Others must not learn its length.
pub fn is_short(value: &str) -> bool {
    !value.is_empty() && value.trim().chars().count() < VALUE_CHARS_MIN
}

pub fn short_secret() -> Warning {
    let text = "The value is very short, so it also occurs in other text. There `***` replaces it in the output, and a run that writes it to \
        $CHRONO_FLOW_VALUES fails.";
    Code::ShortSecret.warn(text, "If it need not be hidden, put it into `env` as plain text.").at("value")
}

/// For a secret that an admin's target names, and that jobs can name too.
pub fn target_secret_open(path: &str) -> Warning {
    let jobs = match split(path).0 {
        "" => "The jobs of all folders".to_owned(),
        folder => format!("The jobs in `{folder}`"),
    };
    let text = format!("{jobs} can read the secret `{path}`, which an admin's target uses. So can their editors.");
    let remedy =
        "Store it in a folder without jobs and editors, name its whole path in the target, as in `alerts/slack`, and delete this one.";
    Code::TargetSecretOpen.warn(text, remedy)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_is_found_among_many_names_of_any_length() {
        let long = Vec::from_iter((0..300).map(|number| format!("{number:03}-{number:03}-").repeat(30)));
        let known = Vec::from_iter(long.iter().map(String::as_str).chain(["db", "database", "SMTP_PASSWORD"]));
        for (typed, expected) in [("bd", "db"), ("adtabase", "database"), ("smtp-password", "SMTP_PASSWORD"), (&long[7][1..], &long[7])] {
            assert_eq!(meant(typed, known.clone()), Some(expected));
        }
        assert_eq!([meant("other", known.clone()), meant(&"x".repeat(240), known)], [None, None]);
    }
}
