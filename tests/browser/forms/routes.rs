//! Holds the routes of the API that change something against the pages: a colleague can do each of them without the command line.

use std::collections::BTreeSet;

use crate::user::User;

/// Routes, and the page and the button that do the same. `use_every_form` presses the button, and checks its effect.
const ON_PAGES: &[(&[&str], &str, &str)] = &[
    (&["POST /jobs"], "/ui/new", ".edit .primary"),
    (&["PUT /jobs/{id}", "PATCH /jobs/{id}"], "/ui/jobs/7/edit", ".edit .primary"),
    (&["PUT /jobs/by-name/{name}", "POST /jobs/batch"], "/ui/import", "[value=apply]"),
    (&["DELETE /jobs/{id}"], "/ui/jobs/7/delete", ".primary"),
    (&["POST /jobs/{id}/run"], "/ui/jobs/1/run", "[value=start]"),
    (&["PUT /jobs/{id}/timers/{key}", "POST /jobs/{id}/timers"], "/ui/jobs/", "#set .primary"),
    (&["DELETE /jobs/{id}/timers/{key}"], "/ui/jobs/", "td button"),
    (&["POST /jobs/{id}/dismiss-timers"], "/ui/jobs/", "[value=dismiss_timers]"),
    (&["POST /runs/{run}/cancel"], "/ui/runs/", "[value=cancel]"),
    (&["POST /jobs/{id}/repairs", "POST /runs/{run}/resume", "POST /runs/{run}/repeat"], "/ui/runs/", "[value=repair]"),
    (&["POST /jobs/{id}/repeat-timers"], "/ui/jobs/", "[value=repair]"),
    (&["POST /runs/{run}/mark-done"], "/ui/runs/", "[value=mark_done]"),
    (&["PUT /hooks/{name}", "DELETE /hooks/{name}", "POST /hook-keys/{name}"], "/ui/hooks", ".primary"),
    (&["PUT /secrets/{path}"], "/ui/secrets", ".primary"),
    (&["DELETE /secrets/{path}"], "/ui/secrets", ".primary"),
    (&["PUT /locks/{name}"], "/ui/locks", ".primary"),
    (&["DELETE /locks/{name}"], "/ui/locks", "[name=delete]"),
    (&["PUT /calendars/{name}"], "/ui/calendars", "[value=close]"),
    (&["DELETE /calendars/{name}"], "/ui/calendars", "[value=delete]"),
    (&["POST /jobs/{id}/skips"], "/ui/jobs/", "[value=skip]"),
    (&["DELETE /jobs/{id}/skips/{at}"], "/ui/jobs/", "[value=undo_skip]"),
    (&["POST /jobs/{id}/backfills"], "/ui/jobs/", "[value=backfill]"),
    (&["POST /backfills/{backfill}/pause"], "/ui/jobs/", "[value=pause_backfill]"),
    (&["POST /backfills/{backfill}/resume"], "/ui/jobs/", "[value=resume_backfill]"),
    (&["POST /backfills/{backfill}/cancel"], "/ui/jobs/", "[value=cancel_backfill]"),
    (&["PATCH /folders/{path}"], "/ui/jobs", ".menu [value=pause]"),
    (&["PUT /folders/{path}"], "/ui/folder", ".edit .primary"),
    (&["DELETE /folders/{path}"], "/ui/folder", "[name=clear]"),
    (&["POST /workers/{worker}/drain"], "/ui/cluster", "[value=drain]"),
    (&["DELETE /workers/{worker}/drain"], "/ui/cluster", "[value=undrain]"),
    (&["POST /workers/{worker}/labels"], "/ui/cluster/labels", ".primary"),
    (&["DELETE /workers/{worker}"], "/ui/cluster/forget", ".primary"),
    (&["POST /workers/{worker}/invitation"], "/ui/cluster/invite", ".primary"),
    (&["DELETE /workers/{worker}/invitation"], "/ui/cluster/revoke", ".primary"),
    (&["POST /cluster/members"], "/ui/cluster", "[value=add]"),
    (&["DELETE /cluster/members/{member}"], "/ui/cluster/remove", ".primary"),
    (&["POST /cluster/transfer"], "/ui/cluster", "[value=lead]"),
    (&["POST /tokens"], "/ui/tokens", "[name=make]"),
    (&["DELETE /tokens/{token}"], "/ui/tokens", "[name=revoke]"),
    (&["DELETE /sessions/{person}"], "/ui/tokens", "[name=person]"),
    (&["PUT /targets/{target}"], "/ui/targets", "[name=set]"),
    (&["DELETE /targets/{target}"], "/ui/targets", "[name=delete]"),
    (&["POST /targets/{target}/test"], "/ui/targets", "[name=test]"),
    (&["PUT /notifications"], "/ui/targets", "[name=announce]"),
    (&["PUT /access/{rule}"], "/ui/access", ".primary"),
    (&["DELETE /access/{rule}"], "/ui/access", "[name=delete]"),
];

const EXCEPTIONS: &[(&str, &str)] = &[
    ("POST /schedules/preview", "It changes nothing. The form of a job has the preview."),
    ("POST /jobs/{id}/preview", "It changes nothing. The form of a job names the timers that are in the way."),
    ("POST /jobs/check", "It changes nothing. The plan of an import has the same warnings."),
    ("POST /notifications/compare", "It changes nothing. The plan of an import compares secrets."),
    ("POST /hooks/{name}", "Only another service calls it, with the key of the hook."),
    ("POST /backup", "It changes nothing. A browser would not check the file, and would save the secret readable for others."),
    ("POST /cluster/resume", "Only a restored server has its button. tests/browser/restored.rs presses it."),
    ("POST /cluster/forgive-clock", "/ui/cluster/forgive-clock has its button only after a wrong clock, which this cluster never has."),
];

#[test]
fn every_route_that_changes_something_has_a_page_or_a_reason() {
    let routes = chrono_flow_http::routes().filter(|(method, path, _)| *method != "GET" && !path.starts_with("/ui/"));
    let routes: BTreeSet<String> = routes.map(|(method, path, _)| format!("{method} {path}")).collect();
    let listed = ON_PAGES.iter().flat_map(|(routes, ..)| *routes).chain(EXCEPTIONS.iter().map(|(route, _)| route));
    let listed: BTreeSet<String> = listed.map(|route| (*route).to_owned()).collect();
    let differing: Vec<_> = routes.symmetric_difference(&listed).collect();
    assert!(differing.is_empty(), "give these routes a page and a line in `ON_PAGES`, or a reason in `EXCEPTIONS`: {differing:?}");
}

pub fn all_were_used(user: &User) {
    for (routes, page, button) in ON_PAGES {
        let is_used = user.trail.iter().any(|(at, pressed)| at.starts_with(page) && pressed.contains(button));
        assert!(is_used, "no test presses {button} on {page}, which stands for {routes:?}");
    }
}
