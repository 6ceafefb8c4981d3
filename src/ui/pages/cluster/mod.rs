//! The page with the controllers, the database and the workers.
//!
//! `workers` has their table, and `cells` the pieces of both tables. `invite` is the page that invites them, and `labels` changes theirs.

mod cells;
pub mod invite;
pub mod labels;
mod workers;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{mark, number, plural, trouble};
use chrono_flow_api::views::status::{ClusterInfo, DatabaseInfo, MemberInfo};
use chrono_flow_model::trouble::{SINGLES_MAX, grouped};
use chrono_flow_model::{TroubleCode, WorkerInfo};

use cells::{button, version};

pub fn cluster(cluster: &ClusterInfo, workers: &[WorkerInfo], clock: &Clock) -> Markup {
    html! {
        main #main {
            header.title { h1 { "Cluster" } }
            div data-live="cluster" {
                p.lead { @if cluster.troubles.is_empty() { b { "All is well. " } } (standing(cluster)) }
                @for wrong in &grouped(cluster.troubles.clone(), SINGLES_MAX) { (trouble(wrong, clock)) }
                @if cluster.troubles.iter().any(|wrong| wrong.is(TroubleCode::ClockWasAhead)) {
                    p.actions data-needs="admin" { a.button href="/ui/cluster/forgive-clock" { "Lift the wait…" } }
                }
                (controllers(cluster))
            }
            @if cluster.standalone {
                p.muted.alone { "This server runs in one process, so it can’t have other controllers. For those, start a cluster with " code { "--role controller" } "." }
            } @else {
                details.fold data-needs="admin" {
                    summary { "Add a controller " span { "It joins as a follower after it has caught up" } }
                    form.actions method="post" action="/ui/cluster" {
                        label { "Number " input name="member" inputmode="numeric" size="4" required value=(cluster.members.iter().map(|member| member.id).max().unwrap_or(0) + 1); }
                        label { "Address " input name="address" placeholder="controller-4:12000" required; }
                        button.primary name="do" value="add" { "Add the controller" }
                        p.muted { "Start it first. Its " code { "--cluster" } " must contain all controllers, including itself." }
                    }
                }
            }
            div data-live="workers" {
                @if let Some(info) = &cluster.database { (database(info)) }
                (workers::list(cluster, workers, clock))
            }
        }
    }
}

/// Describes who leads, and how many controllers may fail.
fn standing(cluster: &ClusterInfo) -> Markup {
    let voters = cluster.members.iter().filter(|member| member.role != "learner");
    let (all, there) = voters.fold((0, 0), |(all, there), member| (all + 1, there + usize::from(member.reachable)));
    let spare = there as i64 - (all as i64 / 2 + 1);
    html! {
        @match cluster.leader { Some(leader) => { "Controller " b { (leader) } " is the leader. " } None => { b { "There is no leader." } " Workers still start the runs that they already have. After that, nothing new starts. " } }
        @match (all, spare) {
            (0 | 1, _) => { "It is the only controller. While it is down, nothing new starts." }
            (_, ..0) => { "Too few controllers are reachable." }
            (_, 0) => { "If one more controller fails, nothing new starts." }
            (_, 1) => { "Data is on " (all) " disks. Any one controller may fail." }
            _ => { "Data is on " (all) " disks. Any " (spare) " controllers may fail." }
        }
    }
}

fn controllers(cluster: &ClusterInfo) -> Markup {
    html! {
        h2 { "Controllers " span { (cluster.members.len()) } }
        table.rows.nodes {
            thead { tr { th { "Controller" } th { "Role" } th { "State" } th { "Version" } th.wide { "Ledger" } th.wide { "Address" } th.wide { "Time zone data" } th { span.hidden { "Change" } } } }
            tbody {
                @for member in &cluster.members {
                    tr data-key={ "controller-" (member.id) } {
                        td { b { span.narrow { "Controller " } (member.id) } }
                        td { @match member.role { "leader" => b { "Leader" }, "learner" => "Catching up", _ => "Follower" } }
                        td { @if member.reachable { (mark("ready", "Ready")) } @else { (mark("unreachable", "Silent")) } }
                        (version(member.version.as_deref(), member.git_commit.as_deref()))
                        td.wide { @match member.applied { Some(applied) if applied < cluster.commit && member.role != "leader" => { (cluster.commit - applied) (plural(cluster.commit - applied, " entry behind", " entries behind")) } Some(_) => { "up to date" } None => {} } }
                        td.wide.muted { (member.address) }
                        td.wide.muted { (member.time_zone_data.as_deref().unwrap_or_default()) }
                        td.end { (changes(cluster, member)) }
                    }
                }
            }
        }
    }
}

fn changes(cluster: &ClusterInfo, member: &MemberInfo) -> Markup {
    let is_leader = cluster.leader == Some(member.id);
    html! {
        @if cluster.members.len() > 1 {
            div.actions data-needs="admin" {
                @if is_leader { (button("hand_over", "", "", "Transfer leadership")) }
                @else if member.reachable && member.role == "follower" { (button("lead", "member", &member.id.to_string(), "Make it the leader")) }
                a.button href={ "/ui/cluster/remove?member=" (member.id) } { "Remove…" }
            }
        }
    }
}

fn database(database: &DatabaseInfo) -> Markup {
    let (runs, kib) = (database.unrecorded_runs, database.unrecorded_changes_bytes.div_ceil(1_024));
    html! {
        h2 { "Database" }
        p.actions {
            @if database.reachable { (mark("ready", "Reachable")) } @else { (mark("unreachable", "Unreachable")) }
            span.parameters {
                b { (database.kind) @if let Some(version) = &database.version { " " (version) } } " at " bdi { (database.place) } ". "
                @match (runs, kib) {
                    (0, 0) => { "Nothing waits to be written." }
                    (_, 0) => { (number(runs as i64)) (plural(runs, " run waits", " runs wait")) " to be written." }
                    _ => { (number(runs as i64)) (plural(runs, " run", " runs")) " and " (number(kib as i64)) " KiB of changes wait to be written." }
                }
            }
        }
    }
}
