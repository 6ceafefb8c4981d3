//! The table of the pages at `/ui/`, and of their forms.

use crate::message::query;
use crate::pages::files::{export, import};
use crate::pages::jobs::{backfill, buttons, confirm, edit, folder, job, list, repair, start, timers};
use crate::pages::rights::{access, audit, hooks, policy, secrets, sign_in, tokens};
use crate::pages::{assets, calendars, cluster, locks, overview, plan, preferences, run, runs, targets, why};
use chrono_flow_model::Permit;

use super::route::{ADMIN, ANY_ROLE, ANYONE, EDITOR, Handler, OPERATOR, OWNER, RUNNER, Route, VIEWER, by, route};

const fn page(
    method: &'static str,
    pattern: &'static str,
    permit: Option<Permit>,
    parameters: &'static [&'static str],
    handler: Handler,
) -> Route {
    Route { page_parameters: parameters, ..route(method, pattern, permit, "", handler) }
}

/// The pages of the web UI. They are not a part of the API.
pub const PAGES: &[Route] = &[
    page("GET", "/ui", ANYONE, &[], by!(overview::without_slash)),
    page("GET", "/ui/", ANY_ROLE, &[], by!(overview::read)),
    page("GET", "/ui/plan", VIEWER, &[], by!(plan::read)),
    page("GET", "/ui/assets/{version}/{file}", ANYONE, &[], by!(assets::read)),
    page("GET", "/ui/jobs", ANY_ROLE, &["folder", "name", "label", "last", "paused", "kind", "sort", "cursor"], by!(list::read)),
    page("GET", "/ui/new", EDITOR, &["folder", "copy", "view"], by!(edit::new)),
    page("GET", "/ui/preview", VIEWER, &["name", "schedule", "time_zone"], by!(edit::preview)),
    page("GET", "/ui/jobs/{id}", ANY_ROLE, &["days", "until", "select"], by!(job::runs)),
    page("GET", "/ui/jobs/{id}/run", RUNNER, &["from"], by!(start::read)),
    page("GET", "/ui/jobs/{id}/repair", OPERATOR, repair::plan::PARAMETERS, by!(repair::plan::of_job)),
    page("GET", "/ui/jobs/{id}/backfill", VIEWER, &backfill::FIELDS, by!(backfill::read)),
    page("GET", "/ui/jobs/{id}/definition", ANY_ROLE, &[], by!(job::definition)),
    page("GET", "/ui/jobs/{id}/timers", ANY_ROLE, &["key", "cursor"], by!(job::timers)),
    page("POST", "/ui/timers", RUNNER, &[], by!(timers::change)),
    page("GET", "/ui/jobs/{id}/changes", VIEWER, &[], by!(job::changes)),
    page("GET", "/ui/jobs/{id}/edit", EDITOR, &["view"], by!(edit::existing)),
    page("GET", "/ui/jobs/{id}/delete", EDITOR, &[], by!(confirm::deletion)),
    page("GET", "/ui/import", EDITOR, &["folder"], by!(import::read)),
    page("POST", "/ui/import", EDITOR, &[], by!(import::change)),
    page("GET", "/ui/export", VIEWER, &["folder", "job", "download"], by!(export::read)),
    page("GET", "/ui/runs", ANY_ROLE, runs::PARAMETERS, by!(runs::read)),
    page("GET", "/ui/runs/{run}", ANY_ROLE, run::PARAMETERS, by!(run::read)),
    page("GET", "/ui/runs/{run}/repair", OPERATOR, &["again"], by!(repair::plan::of_run)),
    // The address that releases had for a repeat.
    page("GET", "/ui/runs/{run}/repeat", OPERATOR, &[], by!(repair::plan::of_run)),
    page("GET", "/ui/runs/{run}/mark-done", OPERATOR, &["all_steps"], by!(repair::mark::ask)),
    page("GET", "/ui/hooks", VIEWER, &["edit", "new_key", "delete"], by!(hooks::read)),
    page("POST", "/ui/hooks", EDITOR, &[], by!(hooks::change)),
    page("GET", "/ui/secrets", EDITOR, &["path", "saved", "short", "delete"], by!(secrets::read)),
    page("POST", "/ui/secrets", EDITOR, &[], by!(secrets::change)),
    page("GET", "/ui/locks", VIEWER, &["lock"], by!(locks::read)),
    page("POST", "/ui/locks", EDITOR, &[], by!(locks::change)),
    page("GET", "/ui/calendars", VIEWER, &["calendar", "year", "day"], by!(calendars::read)),
    page("POST", "/ui/calendars", EDITOR, &["calendar", "year"], by!(calendars::change)),
    page("GET", "/ui/why", ANY_ROLE, &["job", "at"], by!(why::read)),
    page("GET", "/ui/cluster", VIEWER, &[], by!(cluster::read)),
    page("GET", "/ui/cluster/forget", ADMIN, &["worker"], by!(cluster::confirm_forgetting)),
    page("GET", "/ui/cluster/remove", ADMIN, &["member"], by!(cluster::confirm_removal)),
    page("GET", "/ui/cluster/forgive-clock", ADMIN, &[], by!(cluster::confirm_forgiving)),
    page("GET", "/ui/cluster/resume", ADMIN, &[], by!(cluster::confirm_resuming)),
    page("GET", "/ui/cluster/invite", ADMIN, &[], by!(cluster::invitations)),
    page("POST", "/ui/cluster/invite", ADMIN, &[], by!(cluster::create_invitation)),
    page("GET", "/ui/cluster/labels", ADMIN, &["worker"], by!(cluster::labels)),
    page("POST", "/ui/cluster/labels", ADMIN, &["worker"], by!(cluster::change_labels)),
    page("GET", "/ui/cluster/revoke", ADMIN, &["worker"], by!(cluster::confirm_revoking)),
    page("POST", "/ui/cluster", ADMIN, &[], by!(cluster::change)),
    page("POST", "/ui/save", EDITOR, &["id", "view"], by!(edit::save)),
    page("GET", "/ui/folder", EDITOR, &["folder"], by!(folder::read)),
    page("POST", "/ui/folder", EDITOR, &["folder"], by!(folder::save)),
    page("GET", "/ui/policy", VIEWER, &["folder"], by!(policy::read)),
    page("POST", "/ui/policy", ADMIN, &["folder"], by!(policy::save)),
    page("POST", "/ui/do", RUNNER, &[], by!(buttons::act)),
    page("POST", "/ui/theme", ANYONE, &[], by!(preferences::choose_theme)),
    page("POST", "/ui/zone", ANYONE, &[], by!(preferences::choose_zone)),
    page("GET", "/ui/targets", OWNER, &["target"], by!(targets::read)),
    page("POST", "/ui/targets", OWNER, &[], by!(targets::change)),
    page("GET", "/ui/audit", OWNER, audit::PARAMETERS, by!(audit::read)),
    page("GET", "/ui/sign-in", ANYONE, &[], by!(sign_in::ask)),
    page("POST", "/ui/sign-in", ANYONE, &[], by!(sign_in::begin)),
    page("POST", "/ui/sign-in/provider", ANYONE, &[], by!(sign_in::leave)),
    page("GET", "/ui/sign-in/back", ANYONE, query::ANY, by!(sign_in::come_back)),
    page("POST", "/ui/sign-out", ANYONE, &[], by!(sign_in::end)),
    page("GET", "/ui/access", ADMIN, &["folder"], by!(access::read)),
    page("POST", "/ui/access", ADMIN, &[], by!(access::change)),
    page("GET", "/ui/tokens", OWNER, &[], by!(tokens::read)),
    page("POST", "/ui/tokens", OWNER, &[], by!(tokens::change)),
];
