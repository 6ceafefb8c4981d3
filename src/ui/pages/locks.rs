//! The list of locks, and one lock with its holders and its queue.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{input, listed, lock_link, mark, name, name_at, number, plural, select};
use chrono_flow_model::runs::ending::span;
use chrono_flow_model::{Job, LockInfo, LockUser, Per};

/// A page lists this many holders, waiting runs and jobs.
pub const ROWS_SHOWN: usize = 100;

pub fn locks(locks: &[LockInfo]) -> Markup {
    html! {
        main #main.settings {
            header.title { h1 { "Locks" } }
            p.lead { "A lock limits how many runs of its jobs run at once. The others wait for their turn." }
            div data-live="locks" {
                @if locks.is_empty() {
                    div.empty { h2 { "There are no locks yet" } p { "Create a lock. Then add it to the jobs that must not run together." } }
                } @else {
                    table.rows.nodes {
                        thead { tr { th { "Lock" } th { "State" } th { "Limit" } th { "Jobs" } } }
                        tbody {
                            @for lock in locks {
                                tr {
                                    td.job { (name_at(&lock_link(&lock.name), &lock.name)) }
                                    td { (state(lock)) }
                                    td { (limit(lock)) }
                                    td.say.muted { bdi { (listed(lock.jobs.iter().cloned())) } }
                                }
                            }
                        }
                    }
                }
            }
            section data-needs="editor" { h2 { "New lock" } (form(None)) }
        }
    }
}

/// `jobs` are the first of those that name it.
pub fn lock(lock: &LockInfo, jobs: &[Job], clock: &Clock) -> Markup {
    html! {
        main #main.settings.lock {
            p.crumbs { a href="/ui/locks" { "Locks" } " /" }
            div data-live="lock" {
                header.title { h1 { bdi { (lock.name) } } (state(lock)) span.muted { (limit(lock)) } }
                div.halves {
                    section #holders { h2 { "Holders" } (users(&lock.holders, "Held for", "No run holds the lock.", clock)) }
                    section #queue { h2 { "Queue " span { "the next run first" } } (users(&lock.queue, "Has waited", "No run waits.", clock)) }
                }
                h2 { "Jobs with this lock" }
                @if jobs.is_empty() { p.muted { "None. The form of a job adds it under “Locks and needed jobs”." } }
                p.counts { @for job in jobs { (name(job.id, &job.spec.name)) " " } }
                (rest(lock.jobs.len()))
            }
            section data-needs="editor" { h2 { "Change the lock" } (form(Some(lock))) }
        }
    }
}

fn state(lock: &LockInfo) -> Markup {
    let (held, waiting) = (lock.holders.len() as i64, lock.queue.len() as i64);
    let queue = if waiting > 0 { format!(", {} {}", number(waiting), plural(waiting, "waits", "wait")) } else { String::new() };
    match held {
        0 if lock.max == 0 => mark("paused", &format!("Closed{queue}")),
        0 => mark("ready", &format!("Free{queue}")),
        _ => mark("running", &format!("Held by {} {}{queue}", number(held), plural(held, "run", "runs"))),
    }
}

fn limit(lock: &LockInfo) -> String {
    let scope = if lock.per == Per::Worker { " on each worker" } else { "" };
    format!("{} {} at once{scope}", number(lock.max.into()), plural(lock.max, "run", "runs"))
}

fn users(users: &[LockUser], time: &str, empty: &str, clock: &Clock) -> Markup {
    let has_workers = users.iter().any(|user| user.worker_id.is_some());
    html! {
        @if users.is_empty() { p.muted { (empty) } } @else {
            table.rows {
                thead { tr { th { "Run of" } @if has_workers { th { "Worker" } } th.num.wide { "Priority" } th.num { (time) } } }
                tbody {
                    @for user in users.iter().take(ROWS_SHOWN) {
                        tr {
                            td.job {
                                @if let (Some(run), Some(job)) = (user.run_id, &user.job_name) { (name_at(&format!("/ui/runs/{run}"), job)) }
                                @else { span.muted { "A job of another folder" } }
                            }
                            @if has_workers { td.short { @if let Some(worker) = &user.worker_id { bdi { (worker) } } } }
                            td.num.wide { (user.priority) }
                            td.num { (span(clock.now().since(user.since))) }
                        }
                    }
                }
            }
            (rest(users.len()))
        }
    }
}

fn rest(count: usize) -> Markup {
    html! { @if count > ROWS_SHOWN { p.muted { "And " (number((count - ROWS_SHOWN) as i64)) " more." } } }
}

fn form(lock: Option<&LockInfo>) -> Markup {
    let per = if lock.is_some_and(|lock| lock.per == Per::Worker) { "worker" } else { "cluster" };
    html! {
        form.fields method="post" action="/ui/locks" {
            @if let Some(lock) = lock { input type="hidden" name="lock" value=(lock.name); }
            @else { (input("name", "Name", "", "Slashes make folders, as in `billing/database`. The editors of its folder can use the lock.")) }
            (input("max", "Runs at once", &lock.map_or(1, |lock| lock.max).to_string(), "With 0, all runs wait. A lower number stops no running command."))
            (select("per", "Counted", per, &[("cluster", "On all workers together"), ("worker", "On each worker by itself")]))
            p.actions {
                button.primary { "Save the lock" }
                @if lock.is_some() { button name="delete" value="yes" { "Delete the lock" } }
            }
        }
    }
}
