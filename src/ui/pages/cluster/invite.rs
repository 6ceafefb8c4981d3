//! The page that invites workers, and lists the invitations.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{copyable, icon, input, mark, plural, prose, query_value, select};
use chrono_flow_api::views::cluster::{InvitationState, ListedInvitation};
use chrono_flow_api::views::open::Open;

pub struct InvitePage<'a> {
    /// The reason why this server can't invite workers.
    pub refusal: Option<&'a str>,
    pub invitations: &'a [ListedInvitation],
    /// The name in a new invitation, the command that starts its worker, and the addresses that it will dial.
    pub made: Option<(&'a str, &'a str, &'a [String])>,
}

pub fn invite(page: &InvitePage, clock: &Clock) -> Markup {
    html! {
        main #main.settings {
            p.crumbs { a href="/ui/cluster" { "Cluster" } }
            header.title { h1 { "Invite a worker" } }
            p.lead { "An invited worker needs no open port, no cluster secret and no database, and you can revoke it." }
            @if let Some((worker, command, controllers)) = page.made {
                div.notice.ready role="status" data-once {
                    (icon("succeeded"))
                    div {
                        p { b { "Paste this line into a shell on the machine of " bdi { (worker) } "." } " It is shown only once. Later starts need the same directory, but no invitation." }
                        (copyable(command))
                        p { "The worker will connect to " (controllers.join(", ")) "." }
                    }
                }
            }
            @if let Some(why) = page.refusal { div.notice { (icon("cancelled")) p { (why_not(why)) } } } @else { (form()) }
            div data-live="invitations" {
                @if !page.invitations.is_empty() {
                    h2 { "Invitations " span { (page.invitations.len()) } }
                    table.rows.nodes {
                        thead { tr { th { "For" } th { "State" } th { "Expires (" (clock.zone_words()) ")" } th { "Allows" } th { "Joined" } th { span.hidden { "Change" } } } }
                        tbody { @for invitation in page.invitations { (row(invitation, clock)) } }
                    }
                }
            }
        }
    }
}

pub(super) fn why_not(why: &str) -> Markup {
    html! { "You can’t invite workers here: " (prose(why)) "." }
}

fn form() -> Markup {
    html! {
        form.fields.two method="post" action="/ui/cluster/invite" {
            (input("worker", "Name", "", "Such as `web-1`. `web-*` is for all names that begin with `web-`."))
            (input("labels", "Labels", "", "Jobs choose workers by them, such as `zone=eu, disk=ssd`."))
            (input("folders", "Folders", "", "It runs only the jobs of these folders, separated by commas. Empty: all jobs."))
            (input("uses", "Number of workers", "1", "How many workers may join by this invitation."))
            (select("expires_at", "Expires", "1d", &[("1h", "in an hour"), ("1d", "in a day"), ("7d", "in a week"), ("30d", "in 30 days"), ("365d", "in a year")]))
            (select("stay", "When a worker is gone", "", &[
                ("", "miss it (only for a day if the name has a *)"),
                ("permanent", "miss it until it is forgotten"),
                ("temporary", "let it leave without an alarm"),
            ]))
            p.actions.full { button.primary { "Create the invitation" } }
        }
    }
}

fn row(invitation: &ListedInvitation, clock: &Clock) -> Markup {
    let ListedInvitation { worker, folders, labels, state, uses_left, expires_at, joined, stay } = invitation;
    html! {
        tr {
            td { b { bdi { (worker) } } }
            td {
                @match state {
                    Open::Known(InvitationState::Used) => { (mark("ready", "Used")) }
                    Open::Known(InvitationState::Expired) => { (mark("cancelled", "Expired")) }
                    Open::Known(InvitationState::OldSecret) => { (mark("failed", "Ended with the old secret")) }
                    _ => { (mark("queued", &format!("Open for {uses_left} {}", plural(*uses_left, "worker", "workers")))) }
                }
            }
            td { span.narrow { "expires " } (clock.when(*expires_at)) }
            td.say.muted {
                @if folders.is_empty() { "All jobs" } @else { "Jobs in " bdi { (folders.join(", ")) } }
                @for (name, value) in labels { " · " bdi { (name) "=" (value) } }
                " · " (stay.name())
            }
            td.say { @for (place, worker) in joined.iter().enumerate() { @if place > 0 { ", " } @else { span.narrow { "joined: " } } bdi { (worker) } } }
            td.end { div.actions { a.button href={ "/ui/cluster/revoke?worker=" (query_value(worker)) } { "Revoke…" } } }
        }
    }
}

/// Asks whether the invitation for `names` ends together with one of its workers.
pub fn revoke_shared(worker: &str, names: &str) -> Markup {
    html! {
        main #main.settings {
            header.title { h1 { "Remove " bdi { (worker) } " from the cluster?" } }
            p.lead { "It gets no more runs, and its running commands count as lost." }
            p {
                "It has joined by the invitation for " bdi { (names) } ". If you revoke that too, no new machine can join by it. "
                "Do so if somebody may have stolen it."
            }
            form.actions method="post" action="/ui/cluster" {
                input type="hidden" name="worker" value=(worker);
                button.primary name="do" value="revoke_only" { "Revoke only the worker" }
                button name="do" value="revoke" { "Revoke the invitation too" }
                a.button href="/ui/cluster" { "Cancel" }
            }
        }
    }
}
