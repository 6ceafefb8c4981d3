//! Typed text and one-time keys stay, whatever else happens.

use serde_json::json;

use crate::server::Place;
use crate::user::{Form, User, Way, has, says};

#[test]
#[ignore = "needs Chromium"]
fn after_the_end_of_a_session_the_input_stays_and_can_be_sent_after_a_new_sign_in() {
    for way in [Way::Mouse, Way::WithoutScripts] {
        let place = Place::new();
        let server = place.start();
        let api = server.api();
        let made = api.call("POST", "/tokens", &[], Some(r#"{"name": "a", "grants": [{"role": "editor"}]}"#)).expect(201);
        let token = made["token"].as_str().unwrap();
        let mut user = User::new(server.address(), way);
        user.move_away();
        user.uses(Form::at("/ui/new", ".login button").with("token", token), &has(".edit"));
        let job = Form::at("", "main .primary")
            .with("name", "kept")
            .with("schedule", "@yearly")
            .with("command", "echo a\necho b")
            .with("overlap", "skip");
        user.prepare(&job);
        user.browser.devtools("Network.clearBrowserCookies", &json!({}));
        user.press("main .primary");
        user.wait(&says("You are no longer signed in"));
        assert_eq!(user.browser.eval("document.querySelector('[name=command]').value"), "echo a\necho b");
        user.has_changed(0);

        user.browser.press("Sign in in a new tab");
        user.browser.switch_to_tab(1);
        user.browser.go("/ui/sign-in");
        user.move_away();
        user.uses(Form::at("", ".login button").with("token", token), &says("Create your first job"));
        user.browser.switch_to_tab(0);
        user.uses(Form::at("", "main .primary"), "location.pathname === '/ui/jobs/1'");
        let job = api.get("/jobs/1").expect(200);
        assert_eq!((&job["command"], &job["overlap"]), (&json!("echo a\necho b"), &json!("skip")), "{way:?}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_one_time_key_and_the_input_of_other_forms_stay_through_refreshes_buttons_and_an_outage() {
    let place = Place::new();
    let mut server = place.start();
    let mut user = User::new(server.address(), Way::Mouse);
    user.browser.expect("net::ERR_");
    user.browser.expect("503");
    let target = Form::at("/ui/targets", "[name=set]").with("name", "hook").with("kind", "webhook").with("url", "https://hook.example/");
    let token = Form::at("/ui/tokens", "[name=make]").with("name", "one");
    let others = [("[name=announce]", "all_to"), ("[name=make]", "name")];
    for ((form, (button, field)), theme) in [target, token].into_iter().zip(others).zip(["dark", "light"]) {
        user.uses(form, &says("shown only once"));
        let key = user.browser.eval("[...document.querySelectorAll('.notice pre')].at(-1).textContent");
        let other = Form::at("", button).with(field, "hook");
        user.prepare(&other);
        let typed = user.typed(&other);
        user.uses(Form::at("", format!("[name=theme][value={theme}]")).changing(0), &has(&format!("[data-theme={theme}]")));

        let address = server.address().to_owned();
        server.stop();
        // The notice moves the form, so it must be there before the click.
        user.wait(&has("#away"));
        user.press(button);
        user.wait(&format!("{} && {}", says("has not answered"), has("#away")));
        server = place.start_with(&["--http-listen", &address], &[]);
        user.wait(&format!("!{}", has("#away")));
        assert_eq!(user.typed(&other), typed);
        assert!(user.browser.text().contains(key.as_str().unwrap()), "the key is gone");
        user.has_changed(0);
    }
}

#[test]
#[ignore = "needs Chromium"]
fn a_half_filled_form_stays_while_its_page_refreshes() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create_manual("web/first", "true");
    let mut user = User::new(server.address(), Way::Keyboard);
    let pause = Form::at("/ui/jobs?folder=web", ".menu [value=pause]").with("until", "2099").with("reason", "half a wo");
    user.prepare(&pause);
    let typed = user.typed(&pause);
    api.create_manual("web/second", "true");
    user.wait(&says("second"));
    assert_eq!(user.typed(&pause), typed);
    assert_eq!(user.browser.eval("document.activeElement.name"), "reason");
}
