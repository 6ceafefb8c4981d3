//! `chrono-flow lock …`

use serde::Deserialize;
use serde_json::json;

use crate::api::{Api, Ask};
use crate::cli::{Format, LockCommand};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, or_empty};
use chrono_flow_api::views::escape::encode;
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::open::Open;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{ErrorCode, Lock, LockUser, Per};

/// A `LockInfo`, perhaps of a newer server.
#[derive(Deserialize)]
struct Summary {
    name: String,
    max: u32,
    per: Open<Per>,
    jobs: Vec<String>,
    holders: Vec<LockUser>,
    queue: Vec<LockUser>,
}

pub fn run(api: &Api, screen: &Screen, command: LockCommand) -> Outcome {
    let path = |name: &str| match name {
        "" => Err(Failure::Usage("the name of the lock is empty".to_owned())),
        name => Ok(format!("/locks/{}", encode(name))),
    };
    match command {
        LockCommand::List => {
            let row = |Summary { name, max, per, jobs, holders, queue }| {
                vec![name, max.to_string(), per.to_string(), holders.len().to_string(), queue.len().to_string(), some_of(jobs)]
            };
            api.get("/locks")?.show_table(screen, &["LOCK", "#MAX", "PER", "#HELD", "#WAITING", "JOBS"], row)
        }
        LockCommand::Show { name } => api.get(path(&name)?)?.show(screen, |lock| show(screen, lock)),
        LockCommand::Set { name, max, per } => {
            let (old_max, old_per) = match api.get(path(&name)?) {
                Err(absent) if absent.is(ErrorCode::NoSuchLock) => (Lock::default().max, Open::Known(Lock::default().per)),
                answer => answer?.read().map(|old: Summary| (old.max, old.per))?,
            };
            let lock = json!({field!(Lock, max): max.unwrap_or(old_max), field!(Lock, per): per.unwrap_or(old_per.to_string())});
            api.call(&Ask::send("PUT", path(&name)?, Some(lock)).repeatable())?.show(screen, |lock: Summary| match screen.format {
                Format::Name => screen.line(lock.name),
                _ => screen.line(format_args!("lock `{}` saved; at most {} per {}", lock.name, lock.max, lock.per)),
            })
        }
        LockCommand::Delete { locks } => {
            for name in locks {
                api.delete(path(&name)?, ErrorCode::NoSuchLock)?;
                if !screen.is_json() {
                    screen.line(format_args!("lock `{name}` deleted"))?;
                }
            }
            Ok(0)
        }
    }
}

fn show(screen: &Screen, Summary { name, max, per, jobs, holders, queue }: Summary) -> Result<(), Failure> {
    let details = [("name", name), ("max", format!("{max} per {per}")), ("held", holders.len().to_string()), ("jobs", jobs.join("\n"))];
    screen.details(&details)?;
    let row = |state: &str, user: LockUser| {
        let job = user.job_name.unwrap_or_else(|| "(hidden)".to_owned());
        vec![state.to_owned(), job, or_empty(user.run_id), or_empty(user.worker_id), user.priority.to_string(), screen.when(user.since)]
    };
    let rows: Vec<_> = holders.into_iter().map(|user| row("holds", user)).chain(queue.into_iter().map(|user| row("waits", user))).collect();
    if rows.is_empty() || screen.format == Format::Name {
        return Ok(());
    }
    screen.line("")?;
    screen.table(&["STATE", "JOB", "RUN", "WORKER", "#PRIORITY", "SINCE"], rows)
}
