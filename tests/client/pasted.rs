//! Tests of the pages Import and Export, as a browser without scripts uses them.

use std::collections::BTreeMap;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::server::eventually;
use crate::teams::{Caller, Teams};

const CRONTAB: &str = "MAILTO=ops\n# The nightly backup\n30 2 * * * /usr/bin/zebra --all\n61 * * * * wrong\n@hourly apple <a> 50%x\n";

/// The page Import, with the values of its form.
struct Page<'a> {
    caller: &'a Caller,
    fields: BTreeMap<&'static str, String>,
    status: u16,
    html: String,
}

fn unescaped(html: &str) -> String {
    html.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&amp;", "&")
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

impl<'a> Page<'a> {
    fn paste(caller: &'a Caller, format: &str, text: &str) -> Page<'a> {
        let fields = [("format", format), ("text", text), ("time_zone", "Asia/Tokyo"), ("folder", "old")];
        Page { caller, fields: fields.map(|(name, value)| (name, value.to_owned())).into(), status: 0, html: String::new() }
    }

    fn set(mut self, name: &'static str, value: &str) -> Page<'a> {
        self.fields.insert(name, value.to_owned());
        self
    }

    fn edit(self, name: &'static str, old: &str, new: &str) -> Page<'a> {
        let value = self.fields[name].replace(old, new);
        assert_ne!(value, self.fields[name]);
        self.set(name, &value)
    }

    /// Sends the form, and checks that the response still has the text.
    #[track_caller]
    fn press(mut self, button: &str) -> Page<'a> {
        let pair = |(name, value): (_, &String)| format!("{name}={}&", utf8_percent_encode(&value.replace('\n', "\r\n"), NON_ALPHANUMERIC));
        let answer = self.caller.form("/ui/import", &format!("{}do={button}", self.fields.iter().map(pair).collect::<String>()));
        let area = |name: &str| {
            let (_, text) = between(&answer.text, &format!(" name=\"{name}\""), "</textarea>")?.split_once(">\n")?;
            Some(unescaped(text).replace("&#13;", ""))
        };
        assert_eq!(area("text").as_ref(), Some(&self.fields["text"]));
        let hidden = |name: &str| between(&answer.text, &format!(" name=\"{name}\" value=\""), "\"").map(str::to_owned);
        for (name, value) in [("yaml", area("yaml")), ("converted", hidden("converted")), ("plan", hidden("plan"))] {
            self.fields.remove(name);
            self.fields.extend(value.map(|value| (name, value)));
        }
        Page { status: answer.status, html: answer.text, ..self }
    }

    /// Checks the text of the page outside of its fields.
    #[track_caller]
    fn says(self, parts: &[&str]) -> Page<'a> {
        let pieces = self.html.split('<').filter(|piece| !piece.starts_with("textarea"));
        let text = unescaped(&pieces.filter_map(|piece| Some(piece.split_once('>')?.1)).collect::<String>());
        parts.iter().for_each(|part| assert!(text.contains(part), "{part}\nis missing in\n{text}"));
        self
    }
}

fn jobs(caller: &Caller, field: &str) -> Value {
    caller.get("/jobs").expect(200).as_array().unwrap().iter().map(|job| job[field].clone()).collect()
}

#[test]
fn a_crontab_is_planned_edited_and_applied_in_its_order() {
    let teams = Teams::start();
    let admin = teams.admin();
    let page = Page::paste(&admin, "crontab", CRONTAB).set("paused", "yes").press("plan").says(&[
        "2 to create · 1 error · 1 warning",
        "Line 4: ",
        "61 * * * * wrong",
        "Line 1: ",
        "Every day at 02:30, Tokyo time",
        "Next runs if you resume it: ",
        "command: cd; apple <a> 50",
        "In cron, % ends the command",
        "The old crontab still runs.",
        "It deletes nothing.",
    ]);
    let page = page.edit("yaml", "--all", "--some").press("apply").says(&["Nothing was applied.", "zebra --some"]);
    assert_eq!(jobs(&admin, "name"), json!([]));
    let page = page.press("apply").says(&["2 created · 1 failed", "The old crontab still runs."]);
    assert_eq!(jobs(&admin, "name"), json!(["old/zebra", "old/apple"]));
    assert_eq!(jobs(&admin, "command"), json!(["cd; /usr/bin/zebra --some", "cd; apple <a> 50"]));
    assert_eq!((jobs(&admin, "is_enabled"), jobs(&admin, "time_zone")), (json!([false, false]), json!(["Asia/Tokyo", "Asia/Tokyo"])));
    let page = page.press("plan").says(&["No changes: 2 up to date"]);
    page.edit("text", "30 2", "45 2").press("plan").says(&["This was your edited YAML:", "zebra --some", "schedule: 45 2 * * *"]);
}

#[test]
fn a_crontab_that_would_replace_or_resume_a_job_gets_a_warning() {
    let teams = Teams::start();
    let admin = teams.admin();
    let paste = |text: &str| Page::paste(&admin, "crontab", text);
    paste("0 8 1 1 * echo one").set("paused", "yes").press("plan").press("apply").says(&["1 created"]);
    paste("0 8 1 1 * echo one").press("plan").says(&["old/echo: It is paused, and this plan resumes it"]);
    paste("0 9 1 1 * echo two").press("plan").says(&["old/echo exists and runs something else"]);
    paste("name: a\ncommand: date").press("plan").says(&["looks like YAML, not like a crontab"]);
}

#[test]
fn a_plan_is_not_applied_after_somebody_has_changed_its_job() {
    let teams = Teams::start();
    let admin = teams.admin();
    admin.shell.ok(&["job", "create", "a", "--command", "one", "--env", "KEY=s3cret"]);
    let page =
        Page::paste(&admin, "documents", "name: a\ncommand: |\n  two\n  three\n").press("plan").says(&["1 to change", "env.KEY: removed"]);
    assert!(page.html.contains("<del>one</del><ins>two</ins>") && !page.html.contains("s3cret"), "{}", page.html);
    admin.shell.ok(&["job", "edit", "a", "--timeout-s", "5"]);
    let page = page.press("apply").says(&["Nothing was applied.", "timeout_s: 5"]);
    assert_eq!(jobs(&admin, "command"), json!(["one"]));
    page.press("apply").says(&["The plan is applied: 1 changed"]);
    assert_eq!(jobs(&admin, "command"), json!(["two\nthree\n"]));
}

#[test]
fn settings_are_applied_and_their_export_is_that_of_the_client() {
    let teams = Teams::start();
    let admin = teams.admin();
    let text = "name: a/b\ncommand: \"x\\r\\n<y>\"\nnotify: {to: [hook]}\n---\ntarget: hook\nkind: webhook\nurl: https://a.example/s3cret\n---\n\
                notifications: all\ncluster_to: [hook]\n---\naccess: team\ngroup: g\ngrants: [{role: viewer}]\n---\nfolder: a\npause: {}\n---\n\
                name: c\ncommand: x\nschedule: '@every 1h'\n";
    let page = Page::paste(&admin, "documents", text).press("plan").press("apply").says(&["4 created · 2 changed", "whsec_"]);
    assert!(page.html.contains("data-once"));
    assert!(!page.press("plan").says(&["No changes: 6 up to date"]).html.contains("whsec_"));
    for (query, args) in [("folder=", &["export"][..]), ("folder=a", &["export", "a"])] {
        let (expected, shown) = (admin.shell.ok(args), admin.get(&format!("/ui/export?{query}")).text);
        assert_eq!(between(&shown, "<pre>", "</pre>").map(unescaped).as_ref(), Some(&expected));
        assert_eq!(admin.get(&format!("/ui/export?{query}&download=true")).text, expected);
        assert!(!Page::paste(&admin, "documents", &expected).press("plan").says(&["No changes"]).html.contains("Errors"));
    }
    let one = admin.get("/ui/export?job=2&download=true");
    assert!(one.text.contains("name: c\n") && one.text.matches("name: ").count() == 1, "{}", one.text);
    assert_eq!(one.header("content-disposition"), Some("attachment; filename=\"c.yaml\""));
}

#[test]
fn the_pages_keep_to_the_rights_of_their_caller() {
    let teams = Teams::start();
    let (admin, team) = (teams.admin(), teams.caller(&[("editor", "a"), ("viewer", "b")]));
    for name in ["b/seen", "c/hidden"] {
        admin.shell.ok(&["job", "create", name, "--command", "private", "--env", "KEY=s3cret"]);
    }
    let text = "{name: a/x, command: x}\n---\n{name: c/hidden, command: x}\n---\n{access: r, group: g, grants: [{role: admin}]}\n---\n\
                {folder: a/old, pause: {}, colour: red}\n---\n{name: a/old/y, command: x}\n";
    let page = Page::paste(&team, "documents", text).press("plan").says(&[
        "1 to create · 4 errors",
        "Line 3 (document 2): job c/hidden: this needs the role editor on the folder c",
        "this needs the role admin",
        "the folder a/old could not be paused",
    ]);
    assert!(!page.html.contains("private"));
    page.press("apply").says(&["1 created · 4 failed"]);
    assert_eq!((jobs(&admin, "name"), admin.get("/access").expect(200)), (json!(["b/seen", "c/hidden", "a/x"]), json!([])));
    let is_audited = |record: &Value| record["object"] == "job 3 a/x" && record["actor"].as_str().unwrap().contains("team");
    eventually("the audit names the caller", || admin.get("/audit").expect(200).as_array().unwrap().iter().any(is_audited).then_some(()));
    let statuses = ["folder=a", "folder=b", "job=1", "job=2"].map(|query| team.get(&format!("/ui/export?{query}")).status);
    assert_eq!(statuses, [200, 403, 403, 404]);
    assert!(team.get("/ui/export?folder=c").text.contains("There is nothing to export"));
}

#[test]
fn a_text_that_is_wrong_or_too_large_gets_its_reason_and_stays_in_the_form() {
    let teams = Teams::start();
    let admin = teams.admin();
    let paste = |format: &str, text: &str| Page::paste(&admin, format, text);
    for (page, why) in [
        (paste("crontab", " \n"), "The text is empty"),
        (paste("excel", CRONTAB), "The format is unknown"),
        (paste("crontab", CRONTAB).set("time_zone", ""), "The time zone is missing"),
        (paste("crontab", CRONTAB).set("time_zone", "Mars/Base"), "Mars/Base"),
        (paste("crontab", CRONTAB).set("folder", "a//b"), "the path of a folder"),
        (paste("documents", &"#".repeat(300_001)), "300001 bytes; allowed: 300000"),
        (paste("crontab", &"@daily x\n".repeat(1_001)), "1001 jobs; allowed: 1000"),
        (paste("documents", &"- {}\n".repeat(1_001)), "1001 documents; allowed: 1000"),
    ] {
        assert_eq!(page.press("apply").says(&[why]).status, 422);
    }
    let aliases: String = (1..7).map(|n| format!("k{n}: &k{n} [{}]\n", format!("*k{}, ", n - 1).repeat(9))).collect();
    for format in ["documents", "kubernetes"] {
        paste(format, &format!("k0: &k0 x\n{aliases}")).press("plan").says(&["values, which is the limit"]);
    }
    // The service is not in the text, and the server must not look for it.
    paste("systemd", "# /lib/systemd/system/apt-daily.timer\n[Timer]\nOnCalendar=daily\n").press("plan").says(&["No changes: 1 error"]);
    paste("system", "@daily root date\n").press("plan").says(&["user: root", "These jobs run as other users"]);
    let dkron = json!([{"name": "d", "schedule": "@daily", "executor": "shell", "executor_config": {"command": "date"}}]);
    paste("dkron", &dkron.to_string()).press("plan").says(&["old/d", "The old scheduler still runs"]);
    assert_eq!(jobs(&admin, "name"), json!([]));
}

#[test]
fn the_pages_import_restructure_and_export_flows_and_locks() {
    let teams = Teams::start();
    let team = teams.caller(&[("editor", "f")]);
    let steps = |root: &str| {
        format!(
            "- {{name: f/d, command: x, after: [f/b, f/c], locks: [f/l]}}\n- {{name: f/b, command: x, after: [{root}]}}\n\
             - {{name: f/c, command: x, after: [{root}]}}\n- {{name: {root}, command: x, needs: [{{job: f/d, within_s: 2d}}]}}\n- lock: f/l\n"
        )
    };
    let plan = |text: &str| Page::paste(&team, "documents", text).press("plan");
    for root in ["f/a", "f/r"] {
        plan(&steps(root)).says(&["for a moment"]).press("apply").says(&["The plan is applied"]);
        plan(&steps(root)).says(&["No changes", "5 up to date"]);
    }
    plan("{name: f/r, command: x, after: [f/d]}").says(&["this makes a cycle"]);
    plan("{name: f/b, command: x}").says(&["would have two roots"]);
    plan("lock: other/l").says(&["this needs the role"]);
    assert_eq!(team.get("/ui/export?folder=f&download=true").text, team.shell.ok(&["export", "f"]));
    team.shell.ok(&["job", "delete", "f/r", "--force"]);
    plan(&steps("f/r")).press("apply").says(&["The plan is applied"]);
    assert_eq!(team.shell.json(&["job", "show", "f/b"])["deleted_links"], json!(null));
}

#[test]
fn a_calendar_is_planned_applied_and_exported_with_its_job() {
    let teams = Teams::start();
    let admin = teams.admin();
    let text =
        "- {name: j, command: x, schedule: '@daily', starts_at: 2097-01-01, calendar: c}\n- {calendar: c, closed: {2097-01-01: Rest}}";
    let page =
        Page::paste(&admin, "documents", text).press("plan").says(&["Next runs: Wed 2097-01-02"]).press("apply").says(&["2 created"]);
    page.edit("text", "Rest", "Feast").press("plan").press("apply").says(&["1 changed"]);
    let export = admin.get("/ui/export?download=true").text;
    assert!(export.contains("Feast") && export == admin.shell.ok(&["export"]), "{export}");
}
