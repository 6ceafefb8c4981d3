//! The forms of runs.

use crate::api::Api;
use crate::user::{Form, User, says};
use crate::wait::eventually;

pub fn runs(user: &mut User, api: &Api, runs: &[String; 3]) {
    let search = Form::at("/ui/runs", ".filters button").changing(0).with("text", "NEEDLE").with("job", "shop/one").with("since", "1h");
    user.uses(search.refusing("since", "soon", "allowed"), &says("Found in "));
    user.uses(Form::at(format!("/ui/runs/{}", runs[0]), "[value=again]"), &format!("!location.pathname.endsWith('{}')", runs[0]));
    eventually("both run", || {
        (api.open_runs().iter().filter(|run| runs.contains(&run.id) && run.state == "running").count() == 2).then_some(())
    });
    for (page, run) in [(format!("/ui/runs/{}", runs[1]), &runs[1]), ("/ui/".to_owned(), &runs[2])] {
        let button = format!("[value='{run}'] ~ [value=cancel]");
        user.prepare(&Form::at(page, &button));
        user.press(&button);
        assert_eq!(api.wait_ended(run).state, "cancelled");
        user.has_changed(1);
    }
}
