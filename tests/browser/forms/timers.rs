//! The forms of timers.

use serde_json::json;

use crate::api::Api;
use crate::server::eventually;
use crate::user::{Form, User, has, says};

use super::YES;

pub fn timers(user: &mut User, api: &Api) {
    let command = "test $CHRONO_FLOW_KEY-$CHRONO_FLOW_TRIGGER = first-repeat";
    let job = api.create(json!({"name": "remind", "command": command, "worker_selector": {"stays": "yes"}}));
    user.has_changed(1);
    let page = format!("/ui/jobs/{}/timers", job["id"]);
    // Timers leave no audit record.
    let new = Form::at(&page, "#set .primary").with("key", "a/b <i>").with("at", "3d").changing(0);
    user.uses(new.refusing("at", "soon", "not a valid time"), &says("1 timer"));
    user.uses(Form::at(&page, ".filters button").with("key", "other").changing(0), &says("No timer with this key"));
    user.uses(Form::at(&page, "td button").confirmed_by(YES).changing(0), &says("No timer waits"));

    let counts =
        |is_so: bool| eventually("the count has changed", || (api.get(&page).text.contains("delivery is not done") == is_so).then_some(()));
    let fail = |key: &str| {
        api.call("PUT", &format!("/jobs/{}/timers/{key}", job["id"]), &[], Some(r#"{"at": "now"}"#)).expect(201);
        counts(true);
    };
    fail("first");
    let since = Form::at(format!("/ui/jobs/{}/repair?all=true", job["id"]), "#narrow").with("since", "1h").changing(0);
    user.uses(since, "location.search.includes('since=1h')");
    user.uses(Form::at("", "[value=repair]"), &has("#story"));
    counts(false);
    fail("second");
    user.uses(Form::at(&page, "[value=dismiss_timers]").confirmed_by(YES), &has(".occurrences"));
    counts(false);
}
