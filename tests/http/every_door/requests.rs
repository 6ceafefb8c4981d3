//! A valid request for each route and page.

use serde_json::json;

use super::objects::{Objects, chat_of_a, leap_day, token};

pub enum Body {
    Form(String),
    Json(Option<String>),
}

/// A request that succeeds if the caller has the right.
pub fn request(method: &str, pattern: &str, Objects { name, job, path }: &Objects) -> (String, Body) {
    let target = path.clone();
    let written = json!({"name": name, "schedule": "0 0 29 2 *", "command": "changed"});
    let body = match (method, pattern) {
        ("POST", "/cluster/forgive-clock") => json!({"until": "2030-01-01T00:00:00Z"}),
        ("POST", "/jobs") => json!({"name": format!("{name}-new"), "command": "true"}),
        ("POST", "/jobs/{id}/backfills") => leap_day(),
        ("POST", "/jobs/{id}/repairs") => json!({"all": true}),
        ("POST", "/runs/{run}/mark-done") => json!({"reason": "by hand"}),
        ("POST", "/jobs/{id}/preview") => written,
        ("PUT", "/jobs/{id}/timers/{key}") => return (target + "-2", Body::Json(Some(json!({"at": "in 1d"}).to_string()))),
        ("POST", "/jobs/{id}/timers") => json!({"set": [{"key": "new", "at": "in 1d"}]}),
        ("POST", "/ui/timers") => return (target, Body::Form(format!("job={job}&key=new&at=1d"))),
        ("POST", "/jobs/batch" | "/jobs/check") => json!({"jobs": []}),
        ("PUT", "/jobs/{id}" | "/jobs/by-name/{name}") => written,
        ("PATCH", "/folders/{path}") => json!({"pause": null}),
        ("PUT", "/targets/{target}") => chat_of_a(),
        ("GET", "/targets/{target}") => return ("/targets/ops".into(), Body::Json(None)),
        ("PATCH", _) => json!({"is_enabled": false}),
        ("PUT", "/folders/{path}") => json!({"pause": null}),
        ("POST", "/notifications/compare") => json!({"target": "ops", "secrets": {"url": "https://example.com/guess"}}),
        ("POST", "/schedules/preview") => json!({"schedule": "@daily"}),
        ("POST", "/tokens") => token(),
        ("PUT", "/access/{rule}") => json!({"group": "ops", "grants": [{"role": "viewer"}]}),
        ("POST", "/cluster/members") => json!({"id": 2, "address": "127.0.0.1:1"}),
        ("POST", "/workers/{worker}/labels") => json!({"set": {"a": "c"}}),
        ("POST", "/ui/cluster") => return (target, Body::Form("do=undrain&worker=standalone".into())),
        ("POST", "/ui/cluster/invite") => return (target, Body::Form("worker=worker-9".into())),
        ("POST", "/ui/cluster/labels") => return (format!("{target}?worker=standalone"), Body::Form("set=a%3Db".into())),
        ("POST", "/ui/save") => return (target, Body::Form(format!("name=a/new-{job}&command=true"))),
        ("POST", "/ui/import") => return (target, Body::Form("format=documents&text=name:+a/new&do=plan".into())),
        ("POST", "/ui/folder") => return (format!("{target}?folder=a"), Body::Form("notify.after_failures=2".into())),
        ("POST", "/ui/policy") => return (format!("{target}?folder=a"), Body::Form("priority_max=9".into())),
        ("POST", "/ui/do") => return (target, Body::Form(format!("do=run&job={job}"))),
        ("PUT", "/secrets/{path}") => json!({"value": "example.com/hidden"}),
        ("POST", "/ui/secrets") => return (target, Body::Form(format!("path=a/new-{job}&secret_value=example.com/hidden"))),
        ("PUT", "/hooks/{name}") => json!({"job": name}),
        ("POST", "/ui/hooks") => return (target, Body::Form(format!("name=a/new-{job}&job=a/started"))),
        ("POST", "/ui/locks") => return (target, Body::Form(format!("name=a/new-{job}&max=1&per=cluster"))),
        ("POST", "/ui/calendars") => return (target, Body::Form(format!("name=a/new-{job}"))),
        ("POST", "/ui/targets") => return (target, Body::Form("test=starter".into())),
        ("POST", "/ui/access") => return (target, Body::Form("kind=group&who=ops&role=viewer".into())),
        ("POST", "/ui/tokens") => return (target, Body::Form("name=n&role=viewer&folder=a".into())),
        _ => json!({}),
    };
    let target = match pattern {
        "/jobs/{id}/explain" => format!("{target}?at=2026-01-31T08:00:00Z"),
        "/ui/cluster/forget" | "/ui/cluster/labels" | "/ui/cluster/revoke" => format!("{target}?worker=standalone"),
        "/ui/cluster/remove" => format!("{target}?member=1"),
        "/runs/search" => format!("{target}?text=e"),
        "/ui/folder" | "/ui/policy" => format!("{target}?folder=a"),
        "/runs/{run}/output" => format!("{target}?follow=true"),
        _ => target,
    };
    (target, Body::Json((method != "GET").then(|| body.to_string())))
}

/// Lists and other routes without a specific object. They are available to everybody with any right.
pub fn is_list(method: &str, pattern: &str) -> bool {
    let lists = [
        "/jobs",
        "/runs",
        "/runs/search",
        "/occurrences",
        "/deadlines",
        "/timers",
        "/next",
        "/folders",
        "/policies",
        "/workers",
        "/cluster",
        "/whoami",
        "/tokens",
        "/ui/tokens",
        "/ui/targets",
        "/audit",
        "/ui/audit",
        "/schedules/preview",
        "/fates",
        "/metrics",
        "/hooks",
        "/ui/hooks",
        "/locks",
        "/ui/locks",
        "/secrets",
        "/ui/secrets",
        "/calendars",
        "/ui/calendars",
        "/backfills",
        "/targets",
        "/targets/{target}",
        "/notifications",
    ];
    let pages = ["/ui/", "/ui/jobs", "/ui/runs", "/ui/why", "/ui/cluster", "/ui/new", "/ui/preview"];
    // These check each object by itself, and answer with its result.
    if ["/jobs/batch", "/jobs/check", "/ui/import", "/notifications/compare"].contains(&pattern) {
        return true;
    }
    (method == "GET" || pattern == "/schedules/preview") && (lists.contains(&pattern) || pages.contains(&pattern))
}
