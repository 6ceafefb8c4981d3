//! The page with the targets of notifications, and the rules for all jobs.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{icon, input, mark, plural, prose, query_value, select, warnings};
use chrono_flow_api::warnings::settings::of_target;
use chrono_flow_model::notifications::target::HIDDEN;
use chrono_flow_model::{Announcements, DeliveryState, EnvValue, Event, Notify, Permit, Rights, Target, TargetKind, Warning, limits};

use super::access::{Wording, field_of_kinds, shown_once};

/// The label and the hint of each field, by the kinds that have it.
const URL: &[Wording] = &[
    ("webhook", "Address", "Chrono-Flow sends a signed `POST` with JSON to it."),
    ("slack", "Address of the incoming webhook", "Such as `https://hooks.slack.com/services/…`."),
    ("teams", "Address of the workflow", "From a workflow in Teams that posts to a channel when it gets a request."),
    ("pagerduty", "Address of the Events API", "Empty: the usual one."),
    ("ntfy", "Address of the topic", "Such as `https://ntfy.sh/my-topic`."),
    ("healthchecks", "Ping address", "Such as `https://hc-ping.com/…`."),
    ("email", "Mail server", "`smtps://USER:PASSWORD@HOST`, or `smtp://` for STARTTLS."),
];
const KEY: &[Wording] = &[
    ("webhook", "Signing key", "Empty: Chrono-Flow creates one, and shows it once."),
    ("pagerduty", "Integration key", "From the integration “Events API v2” of the service."),
    ("ntfy", "Access token", "Only for a protected topic."),
];

pub struct TargetsPage<'a> {
    /// By name, without their secrets.
    pub targets: &'a [(String, Target, DeliveryState)],
    pub announcements: &'a Announcements,
    /// The edited target with its name.
    pub draft: (&'a str, &'a Target),
    /// The result of the last action, and whether it succeeded.
    pub news: Option<(bool, &'a str)>,
    /// The news has a key that is shown only once. It ends with the key, in backticks.
    pub has_key: bool,
    /// Those about the saved or edited target that only the server can find.
    pub warnings: &'a [Warning],
    /// The rights of a reader who is no admin.
    pub owner: Option<&'a Rights>,
}

pub fn targets(page: &TargetsPage, clock: &Clock) -> Markup {
    let (name, draft) = page.draft;
    let owned = page.owner.map(|rights| rights.with(Permit::Manage));
    let manages = |target: &Target| {
        owned.as_ref().is_none_or(|own| target.owner.as_deref().is_some_and(|it| own.over_folder(it).has(Permit::Manage)))
    };
    let owner = owned.as_ref().map(|own| own.grants().iter().find_map(|grant| grant.folder.clone()).unwrap_or_default());
    let new = Target { folders: Vec::from_iter(owner.clone()), owner, ..draft.clone() };
    html! {
        main #main.settings {
            @if name.is_empty() {
                header.title { h1 { "Notifications" } }
                p.lead { "A target gets a message when a job fails, does not run or takes too long, and when it works again. Jobs and folders choose their targets." }
                (news(page))
                (warnings(page.warnings))
                @if page.targets.is_empty() {
                    div.empty { h2 { "There are no notification targets yet" } p { "Create a target below. Then use it for " @if page.owner.is_some() { "your folder." } @else { "all jobs." } } }
                } @else {
                    table.rows.nodes {
                        thead { tr { th { "Target" } th { "Kind" } th { "State" } th { span.hidden { "Note" } } th { span.hidden { "Change" } } } }
                        tbody { @for (name, target, standing) in page.targets { (row(name, target, standing, manages(target), clock)) } }
                    }
                }
                div.halves {
                    section { h2 { "New target" } (form(name, &new)) }
                    @if page.owner.is_none() { section { h2 { "For all jobs and the cluster" } (everything(page)) } }
                }
            } @else {
                p.crumbs { a href="/ui/targets" { "Notifications" } }
                header.title { h1 { "Edit the target " (name) } }
                p.lead { "Leave " code { (HIDDEN) } " as it is to keep a stored secret." }
                (news(page))
                (warnings(&[of_target(draft).as_slice(), page.warnings].concat()))
                div.halves { (form(name, draft)) }
            }
        }
    }
}

fn news(page: &TargetsPage) -> Markup {
    let Some((is_good, text)) = page.news else { return html! {} };
    match text.strip_suffix('`').and_then(|text| text.rsplit_once('`')).filter(|_| page.has_key) {
        Some((text, key)) => shown_once(&prose(text), key),
        None if is_good => html! { div.notice.ready role="status" data-once[page.has_key] { (icon("succeeded")) p { (prose(text)) } } },
        None => html! { div.notice.failed role="alert" { (icon("failed")) p { (prose(text)) } } },
    }
}

fn kind_words(kind: TargetKind) -> &'static str {
    match kind {
        TargetKind::Webhook => "Webhook",
        TargetKind::Slack => "Slack or Mattermost",
        TargetKind::Teams => "Microsoft Teams",
        TargetKind::Pagerduty => "PagerDuty",
        TargetKind::Ntfy => "ntfy",
        TargetKind::Healthchecks => "Healthchecks",
        TargetKind::Email => "Email",
        TargetKind::Job => "A job",
    }
}

fn row(name: &str, target: &Target, standing: &DeliveryState, is_managed: bool, clock: &Clock) -> Markup {
    html! {
        tr {
            td { b { (name) } @if let Some(owner) = &target.owner { " " span.muted { "of the owners of " bdi { (owner) } } } }
            td { (kind_words(target.kind)) @if !target.folders.is_empty() { " " span.muted { "only for " bdi { (target.folders.join(", ")) } } } }
            td {
                @if standing.failing_since.is_some() { (mark("failed", "Failing")) }
                @else if standing.is_untested { (mark("skipped", "Not tested")) }
                @else { (mark("ready", "Working")) }
            }
            td.say {
                @if let Some(since) = standing.failing_since {
                    "Since " (clock.when(since)) " " (clock.zone_words()) @if let Some(trouble) = &standing.trouble { ": " (prose(trouble.trim_end_matches('.'))) } "."
                } @else if standing.is_untested { span.muted { "It has never accepted a message." } }
                @if standing.waiting > 0 { " " (standing.waiting) (plural(standing.waiting, " message waits.", " messages wait.")) }
                @if standing.given_up > 0 { " " (standing.given_up) (plural(standing.given_up, " message was dropped.", " messages were dropped.")) }
            }
            td.end {
                @if is_managed {
                    form.actions method="post" action="/ui/targets" {
                        button name="test" value=(name) { "Test" }
                        a.button href={ "/ui/targets?target=" (query_value(name)) } { "Edit" }
                        button name="delete" value=(name) { "Delete" }
                    }
                }
            }
        }
    }
}

/// The text of a field for a secret. Never contains the secret.
fn secret(value: Option<&EnvValue>) -> String {
    match value {
        None => String::new(),
        Some(EnvValue::Text(text)) => text.clone(),
        Some(secret) => serde_json::to_string(secret).unwrap_or_default(),
    }
}

fn form(name: &str, target: &Target) -> Markup {
    let (from, job) = (target.from.as_deref().unwrap_or_default(), target.job.as_deref().unwrap_or_default());
    html! {
        form.fields method="post" action="/ui/targets" {
            input type="hidden" name="edits" value=(name);
            @if name.is_empty() { (input("name", "Name", name, "Jobs and folders choose the target by this name.")) }
            @else { input type="hidden" name="name" value=(name); }
            (select("kind", "Kind", target.kind.name(), &TargetKind::ALL.map(|kind| (kind.name(), kind_words(kind)))))
            (field_of_kinds("url", &secret(target.url.as_ref()), URL))
            (field_of_kinds("key", &secret(target.key.as_ref()), KEY))
            (field_of_kinds("from", from, &[("email", "Sender", "Such as `cron@example.com`.")]))
            (field_of_kinds("to", &target.to.join(", "), &[("email", "Recipients", "Addresses, separated by commas.")]))
            (field_of_kinds("job", job, &[("job", "Job to run", "Its name. It finds the message in its environment.")]))
            (input("output_lines", "Lines of output", &target.output_lines.to_string(), "A message contains this many of the last lines of the run."))
            (input("folders", "Only for these folders", &target.folders.join(", "), if target.owner.is_some() { "Separated by commas." } else { "Separated by commas. Empty: all jobs may use the target." }))
            small {
                (prose(r#"No page shows an address or a key again. In their place, `{"secret": "NAME"}` reads "#))
                (prose(if target.owner.is_some() { "a stored secret of the folder. The address must be public." } else { "a file in `--secrets-dir`, or a stored secret." }))
            }
            p.actions {
                button.primary name="set" value="yes" { "Save the target" }
                @if !name.is_empty() { a.button href="/ui/targets" { "Cancel" } }
            }
        }
    }
}

fn everything(page: &TargetsPage) -> Markup {
    let Announcements { notify, cluster_to, heartbeat_url } = page.announcements;
    let on = notify.on.clone().unwrap_or_else(|| usual_events(notify));
    let event = |event: Event, words: &str| tick("on", event.name(), on.contains(&event), &html! { (words) });
    let limit = |name: &str, label: &str, value: Option<String>, usual: String| {
        html! { input name=(name) value=[value] placeholder=(usual) aria-label=(label) autocomplete="off"; }
    };
    let time = |name, label, seconds: Option<u32>, usual| limit(name, label, seconds.map(duration), duration(usual));
    html! {
        form.fields method="post" action="/ui/targets" {
            (choose("all_to", "Targets for all jobs", "Unless a folder or a job has its own.", notify.to.as_deref().unwrap_or_default(), page))
            fieldset.field.events {
                legend { "Send a message when a job" }
                p { (event(Event::Failure, "fails so many times in a row:")) (limit("after_failures", "Failures in a row", notify.after_failures.map(|count| count.to_string()), "1".into())) }
                p { (event(Event::Recovery, "works again")) }
                p { (event(Event::Missed, "was due, but did not run")) }
                p { (event(Event::Late, "has not started after")) (time("late_after_s", "Late after", notify.late_after_s, limits::LATE_AFTER_S_DEFAULT)) }
                p { (event(Event::LongRunning, "runs longer than")) (time("long_running_after_s", "Too long after", notify.long_running_after_s, limits::LONG_RUNNING_AFTER_S_DEFAULT)) }
                p { (event(Event::Overdue, "is not done this long after it was due:")) (time("overdue_after_s", "Overdue after", notify.overdue_after_s, limits::OVERDUE_AFTER_S_DEFAULT)) }
                p { "A job is also overdue if it is not done each day by" (limit("finish_by", "Finish by", notify.finish_by.map(|time| time.to_string()), "HH:MM".into())) }
                p { "While the trouble lasts, remind after" (limit("remind_after_s", "Remind after", notify.remind_after_s.map(duration), "never".into())) }
            }
            (choose("cluster_to", "Targets for the cluster", "For troubles such as a lost worker or an unreachable database.", cluster_to, page))
            (input("heartbeat_url", "Heartbeat address", &secret(heartbeat_url.as_ref()), "The leader calls it once a minute, so that another monitor notices if the cluster is down."))
            p.actions { button.primary name="announce" value="yes" { "Save" } }
        }
    }
}

/// The events of a rule that names none.
pub fn usual_events(notify: &Notify) -> Vec<Event> {
    let usual = Notify { to: Some(vec!["any".into()]), on: None, ..notify.clone() };
    chrono_flow_model::Rule::of(&[(None, usual)]).map(|rule| rule.on).unwrap_or_default()
}

/// A list of targets. A chosen one that is no longer available stays in it, so that saving does not drop it in silence.
fn choose(field: &str, legend: &str, hint: &str, chosen: &[Box<str>], page: &TargetsPage) -> Markup {
    let available: Vec<&str> = page.targets.iter().filter(|(_, target, _)| target.folders.is_empty()).map(|(name, ..)| &**name).collect();
    html! {
        fieldset.field {
            legend { (legend) }
            div.ticks {
                @for name in &available { (tick(field, name, chosen.iter().any(|one| **one == **name), &html! { (name) })) }
                @for name in chosen.iter().filter(|name| !available.contains(&&***name)) { (tick(field, name, true, &html! { (name) span.muted { "(not available)" } })) }
                @if available.is_empty() && chosen.is_empty() { span.muted { "Create a target first." } }
            }
            small { (hint) }
        }
    }
}

fn tick(field: &str, value: &str, is_chosen: bool, label: &Markup) -> Markup {
    html! { label.tick { input type="checkbox" name=(field) value=(value) checked[is_chosen]; (label) } }
}

/// Seconds in the largest unit that loses nothing.
fn duration(seconds: u32) -> String {
    let (size, unit) = [(3_600, "h"), (60, "min")].into_iter().find(|(size, _)| seconds.is_multiple_of(*size)).unwrap_or((1, "s"));
    format!("{} {unit}", seconds / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_shows_exactly_the_fields_that_each_kind_takes() {
        let form = form("", &Target::default()).into_string();
        let styles = include_str!("../styles/cluster.css");
        for kind in TargetKind::ALL {
            assert!(styles.contains(&format!("[value={0}]:checked) [data-kinds~={0}]", kind.name())), "{kind:?} has no style");
            for field in ["url", "key", "from", "to", "job"] {
                let div = form.split("<div").find(|div| div.contains(&format!("name=\"{field}\""))).unwrap();
                let mut kinds = div.split("data-kinds=\"").nth(1).unwrap().split('"').next().unwrap().split(' ');
                assert_eq!(kinds.any(|shown| shown == kind.name()), kind.takes(field), "{kind:?} {field}");
            }
        }
    }
}
