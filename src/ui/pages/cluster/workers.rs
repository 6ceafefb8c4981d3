//! The table of workers.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{mark, plural, query_value};
use chrono_flow_api::views::status::ClusterInfo;
use chrono_flow_model::text::sentence;
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{TroubleCode, WorkerInfo, WorkerState};

use super::cells::{button, version};
use super::invite::why_not;

/// The slots of a worker are drawn as at most this many squares.
const SQUARES_MAX: u32 = 8;

pub fn list(cluster: &ClusterInfo, workers: &[WorkerInfo], clock: &Clock) -> Markup {
    let taking = workers.iter().filter(|worker| worker.state == WorkerState::Ready).count();
    let connected = workers.iter().filter(|worker| worker.is_connected());
    let (busy, slots) = connected.fold((0, 0), |(busy, slots), worker| (busy + worker.running, slots + worker.slots));
    html! {
        div.heading {
            h2 { "Workers " span { (taking) " of " (workers.len()) (plural(taking, " takes", " take")) " runs, " (busy) " of " (slots) (plural(slots, " slot", " slots")) " busy" } }
            @if cluster.no_invitations.is_none() { a.button href="/ui/cluster/invite" data-needs="admin" { "Invite a worker" } }
        }
        @if workers.is_empty() {
            div.empty { h2 { "There are no workers" } p {
                @if cluster.troubles.iter().any(|trouble| trouble.is(TroubleCode::OnHold)) { "They are admitted when the hold ends." }
                @else { "Start a worker. It then runs the commands that wait." }
            } }
        } @else {
            table.rows.nodes {
                thead { tr { th { "Worker" } th { "State" } th { "Running" } th { "Version" } th { "Labels" } th { span.hidden { "Note" } } th { span.hidden { "Change" } } } }
                tbody { @for worker in workers { (row(worker, clock)) } }
            }
        }
        @if let Some(why) = cluster.no_invitations { p.muted { (why_not(why)) } }
    }
}

fn row(worker: &WorkerInfo, clock: &Clock) -> Markup {
    let name = query_value(&worker.id.0);
    html! {
        tr data-key={ "worker-" (worker.id) } {
            td { a.name href={ "/ui/runs?worker=" (name) } { b { bdi { (worker.id) } } } }
            td {
                @match worker.state {
                    WorkerState::Ready => { (mark("ready", "Ready")) }
                    WorkerState::Draining => { (mark("draining", "Draining")) }
                    WorkerState::BadClock => { (mark("bad_clock", "Wrong clock")) }
                    WorkerState::Unreachable => { (mark("unreachable", "Silent")) }
                    WorkerState::Blocked => { (mark("failed", "Blocked")) }
                    WorkerState::Refused => { (mark("failed", "Refused")) }
                }
            }
            td { @if worker.is_connected() { span.state { (squares(worker)) (worker.running) " of " (worker.slots) } } }
            (version(worker.version.as_deref(), worker.git_commit.as_deref()))
            td.muted.labels { @for (name, value) in &worker.labels { bdi { (name) "=" (value) } " " } }
            td.say { (note(worker, clock)) }
            td.end {
                div.actions data-needs="admin" {
                    @match worker.state {
                        WorkerState::Unreachable | WorkerState::Refused => { a.button href={ "/ui/cluster/forget?worker=" (name) } { "Forget…" } }
                        WorkerState::Draining => { (button("undrain", "worker", &worker.id.0, "End the drain")) }
                        _ => { (button("drain", "worker", &worker.id.0, "Drain")) }
                    }
                    a.button href=(super::labels::address(&worker.id.0)) { "Labels…" }
                    @if worker.invited { a.button href={ "/ui/cluster/revoke?worker=" (name) } { "Revoke…" } }
                }
            }
        }
    }
}

/// A square stands for one slot, or for an equal share of many.
fn squares(worker: &WorkerInfo) -> Markup {
    let all = worker.slots.min(SQUARES_MAX);
    let busy = worker.running.saturating_mul(all).div_ceil(worker.slots.max(1)).min(all);
    let path = |places: std::ops::Range<u32>| places.map(|place| format!("M{} 1h7v7h-7z", place * 9)).collect::<String>();
    html! { svg.slots.wide width=(SQUARES_MAX * 9) height="9" aria-hidden="true" { path.busy d=(path(0..busy)) {} path d=(path(busy..all)) {} } }
}

fn note(worker: &WorkerInfo, clock: &Clock) -> Markup {
    html! {
        @if let Some(backend) = worker.containers {
            span.muted { @if worker.only_containers { "Only containers, on " } @else { "Also containers, on " } (backend.title()) ". " }
        }
        @match (&worker.refusal, &worker.trouble) {
            (Some(refusal), _) => {
                @if worker.state == WorkerState::Ready { "Another worker is refused. " }
                (sentence(&refusal.reason)) " " span.muted { "Last attempt: " (clock.distance(refusal.tried_at)) "." }
            }
            (None, Some(trouble)) => { (sentence(trouble)) }
            (None, None) => {
                @if let (WorkerState::Unreachable, Some(lease)) = (worker.state, worker.lease_expires_at) { span.muted { "Its session ends " (clock.distance(lease)) "." } }
                @if worker.stay == Stay::Temporary { span.muted { " Temporary." } }
                @if !worker.folders.is_empty() { span.muted { " Only for " bdi { (worker.folders.join(", ")) } "." } }
            }
        }
    }
}
