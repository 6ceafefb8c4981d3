//! The page that invites workers, and lists the invitations.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{copyable, icon, input, mark, plural, prose, query_value, select};
use chrono_flow_model::{Invitation, WorkerId};

pub struct InvitePage<'a> {
    /// The reason why this server can't invite workers.
    pub refusal: Option<&'a str>,
    /// Each with the workers that have joined by it.
    pub invitations: &'a [(Invitation, Vec<WorkerId>)],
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
                        tbody { @for (invitation, joined) in page.invitations { (row(invitation, joined, clock)) } }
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
            p.actions.full { button.primary { "Create the invitation" } }
        }
    }
}

fn row(invitation: &Invitation, joined: &[WorkerId], clock: &Clock) -> Markup {
    let Invitation { worker, limits, uses_left, expires_at } = invitation;
    html! {
        tr {
            td { b { bdi { (worker) } } }
            td {
                @if *uses_left == 0 { (mark("ready", "Used")) }
                @else if *expires_at <= clock.now() { (mark("cancelled", "Expired")) }
                @else { (mark("queued", &format!("Open for {uses_left} {}", plural(*uses_left, "worker", "workers")))) }
            }
            td { span.narrow { "expires " } (clock.when(*expires_at)) }
            td.say.muted {
                @if limits.folders.is_empty() { "All jobs" } @else { "Jobs in " bdi { (limits.folders.join(", ")) } }
                @for (name, value) in &limits.labels { " · " bdi { (name) "=" (value) } }
            }
            td.say { @for (place, worker) in joined.iter().enumerate() { @if place > 0 { ", " } @else { span.narrow { "joined: " } } bdi { (worker) } } }
            td.end { div.actions { a.button href={ "/ui/cluster/revoke?worker=" (query_value(worker)) } { "Revoke…" } } }
        }
    }
}
