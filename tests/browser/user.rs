//! A user who fills in forms and sends them, impatiently. Counts the changes by the audit, and notes which buttons it has seen and pressed.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::api::Api;
use crate::browser::{Browser, DOWN, ENTER, HOME, TAB};
use crate::wait::eventually;

/// A function that names a button by its form and its meaning, without the id of its object.
const MEANING: &str = "button => {
    const { form } = button
    const action = (button.getAttribute('formaction') ?? form.getAttribute('action')).replace(/[0-9a-f-]{36}|\\?.*/, '')
    const names = [...new Set([...form.elements].filter(one => one.name && !['back', 'revision'].includes(one.name) && !one.matches('button')).map(one => one.name))]
    const does = button.name === 'do' ? button.value : [button.name, form.elements.do?.value].filter(Boolean).join(' ')
    return `${action} ${form.elements.sure ? '' : does} (${names.slice(0, 3)})`
}";
/// Holds back the responses to changes, and their failures, so that the user can press again before they arrive.
const HOLD: &str = "(() => {
    const fetch = window.realFetch ??= window.fetch
    const held = new Promise(release => window.release = release)
    window.fetch = (address, options) => fetch(address, options).finally(() => options?.method === 'POST' && held)
})()";

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Way {
    Mouse,
    Keyboard,
    /// With the mouse.
    WithoutScripts,
}

/// One use of a form.
#[derive(Default)]
pub struct Form {
    /// Empty for the current page.
    page: String,
    /// A selector for the button. For a form without one, for its field.
    button: String,
    fields: Vec<(&'static str, String)>,
    /// A field, a value that the server refuses, and a part of the error.
    invalid: Option<(&'static str, String, &'static str)>,
    /// The button of the question that follows.
    confirmation: Option<&'static str>,
    changes: u64,
    is_slow: bool,
}

impl Form {
    /// A form that makes one change.
    pub fn at(page: impl Into<String>, button: impl Into<String>) -> Form {
        Form { page: page.into(), button: button.into(), changes: 1, ..Form::default() }
    }

    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Form {
        self.fields.push((name, value.into()));
        self
    }

    pub fn refusing(self, name: &'static str, value: impl Into<String>, error: &'static str) -> Form {
        Form { invalid: Some((name, value.into(), error)), ..self }
    }

    pub fn confirmed_by(self, button: &'static str) -> Form {
        Form { confirmation: Some(button), ..self }
    }

    pub fn changing(self, changes: u64) -> Form {
        Form { changes, ..self }
    }

    /// The result can come after the answer, because a command must end first. Without scripts, only a reload shows it then.
    pub fn slow(self) -> Form {
        Form { is_slow: true, ..self }
    }

    fn field(&self, name: &str) -> String {
        format!("form:has(:is({})) [name='{name}']", self.button)
    }
}

/// An expression that is true if the page has this text.
pub fn says(text: &str) -> String {
    format!("document.body.innerText.includes({})", json!(text))
}

pub fn has(selector: &str) -> String {
    format!("document.querySelector({})", json!(selector))
}

pub struct User {
    pub browser: Browser,
    way: Way,
    api: Api,
    /// How many records the audit must have.
    changes: u64,
    /// The place of the last click.
    mouse: Value,
    pub seen: BTreeSet<String>,
    pub pressed: BTreeSet<String>,
    /// The address that the user opened last.
    opened: String,
    /// The page and the selector of each pressed button.
    pub trail: Vec<(String, String)>,
}

impl User {
    /// From now on, nobody else may change anything.
    pub fn new(address: &str, way: Way) -> User {
        let mut browser = Browser::open(address);
        // Refused forms also appear in the console.
        browser.expect("the server responded with a status of 4");
        browser.devtools("Emulation.setScriptExecutionDisabled", &json!({"value": way == Way::WithoutScripts}));
        let api = Api::new(address);
        User {
            browser,
            way,
            changes: recorded(&api),
            api,
            mouse: Value::Null,
            seen: BTreeSet::new(),
            pressed: BTreeSet::new(),
            opened: String::new(),
            trail: Vec::new(),
        }
    }

    /// Needs a token from now on, as if it were on another machine.
    pub fn move_away(&self) {
        self.browser.devtools("Network.enable", &json!({}));
        self.browser.devtools("Network.setExtraHTTPHeaders", &json!({"headers": {"X-Forwarded-For": "192.0.2.7"}}));
    }

    /// Sends the form with its invalid value, and then with the valid one. `done` is an expression that becomes true after that.
    pub fn uses(&mut self, form: Form, done: &str) {
        eprintln!("{:?}: {} {}", self.way, form.page, form.button);
        self.prepare(&form);
        if let Some((name, value, error)) = &form.invalid {
            self.enter(&form.field(name), value);
            let typed = self.typed(&form);
            self.press(&form.button);
            self.wait(&format!("[...document.querySelectorAll('main .failed')].some(one => one.innerText.includes({}))", json!(error)));
            assert_eq!(self.typed(&form), typed, "after an error, every field has its input");
            self.has_changed(0);
            let valid = form.fields.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value);
            self.enter(&form.field(name), valid);
        }
        assert_eq!(self.browser.eval(&format!("Boolean({done})")), false, "too early: {done}");
        self.browser.eval("window.isBeforeAnswer = true");
        self.press(&form.button);
        if let Some(button) = form.confirmation {
            self.wait(&has(button));
            self.press_once_more();
            self.look();
            self.has_changed(0);
            self.press(button);
        }
        if form.is_slow && self.way == Way::WithoutScripts {
            self.wait("!window.isBeforeAnswer");
            eventually(done, || {
                self.browser.go(self.browser.eval("location.pathname + location.search").as_str().unwrap());
                (self.browser.eval(&format!("Boolean({done})")) == true).then_some(())
            });
        }
        self.wait(done);
        self.look();
        self.press_once_more();
        self.has_changed(form.changes);
        self.browser.check_console();
    }

    /// Opens the page and fills in the form. That changes nothing.
    pub fn prepare(&mut self, form: &Form) {
        if !form.page.is_empty() {
            self.browser.go(&form.page);
            self.opened.clone_from(&form.page);
        }
        self.wait(&has(&form.button));
        self.look();
        for (name, value) in &form.fields {
            let field = form.field(name);
            let tick = format!("{field}:is([type=checkbox], [type=radio])[value={}]", json!(value));
            if self.browser.eval(&format!("Boolean({})", has(&tick))) == true { self.tick(&tick) } else { self.enter(&field, value) }
        }
        self.has_changed(0);
    }

    /// Notes the buttons of the page.
    pub fn look(&mut self) {
        let buttons = "[...document.querySelectorAll('form[method=post][action^=\"/ui/\"] button:not([hidden])')]";
        let seen = self.browser.eval(&format!("{buttons}.map({MEANING})"));
        self.seen.extend(seen.as_array().unwrap().iter().map(|button| button.as_str().unwrap().to_owned()));
    }

    /// Counts from the beginning, so that it also notices a change that comes late.
    #[track_caller]
    pub fn has_changed(&mut self, changes: u64) {
        self.changes += changes;
        let found = eventually("the audit has the change", || Some(recorded(&self.api)).filter(|found| *found >= self.changes));
        assert_eq!(found, self.changes, "too many changes. The newest: {}", self.api.get("/audit?limit=4").text);
    }

    /// The names and values of all fields that users can change.
    pub fn typed(&self, form: &Form) -> Value {
        let fields = format!("[...{}.form.querySelectorAll('input:not([type=hidden]), select, textarea')]", has(&form.button));
        self.browser.eval(&format!("{fields}.map(one => `${{one.name}}: ${{one.type === 'checkbox' ? one.checked : one.value}}`)"))
    }

    #[track_caller]
    pub fn wait(&self, expression: &str) {
        self.browser.until(&format!("document.readyState === 'complete' && {expression}"));
    }

    /// Opens the section or menu around an element, and focuses the element if the user has no mouse.
    fn reach(&self, selector: &str) {
        let element = has(selector);
        if self.browser.eval(&format!("Boolean({element}.closest('details:not([open])'))")) == true {
            self.browser.eval(&format!("{element}.closest('details').querySelector('summary').dataset.wanted = ''"));
            let summary = "details:not([open]) > [data-wanted]";
            if self.way == Way::Keyboard { self.browser.with_enter(summary) } else { self.browser.click(summary) }
        }
        if self.way == Way::Keyboard {
            let is_focused = format!("({element}.focus(), {element}.tabIndex >= 0 && document.activeElement === {element})");
            assert_eq!(self.browser.eval(&is_focused), true, "the keyboard can't reach {selector}");
        }
    }

    fn enter(&self, field: &str, value: &str) {
        self.reach(field);
        let element = has(field);
        match (self.browser.eval(&format!("{element}.type")).as_str().unwrap(), self.way) {
            ("select-one", Way::Keyboard) => {
                let place = self.browser.eval(&format!("[...{element}.options].findIndex(one => one.value === {})", json!(value)));
                self.browser.keys(&format!("{HOME}{}", DOWN.repeat(place.as_u64().expect("the list has the value") as usize)));
                // On other systems, Enter in a list does this.
                self.browser.eval(&format!("{element}.form.matches('[method=post]') && {element}.form.querySelector('button').click()"));
            }
            ("select-one", _) => self.browser.click(&format!("{field} [value={}]", json!(value))),
            // The value is a year.
            ("datetime-local", _) => {
                self.browser.eval(&format!("({element}.blur(), {element}.focus())"));
                self.browser.keys(&format!("0131{value}{TAB}0800A"));
            }
            _ => self.browser.fill(field, value),
        }
    }

    fn tick(&self, checkbox: &str) {
        self.reach(checkbox);
        if self.way == Way::Keyboard {
            self.browser.keys(" ");
        } else {
            self.browser.click(checkbox);
        }
        if self.browser.eval(&format!("{}.form.matches('.picked')", has(checkbox))) == true {
            // This list has several buttons. Enter must not choose one of them.
            self.browser.keys(ENTER);
        }
    }

    /// Presses a button. If a script sends the form, presses it three times.
    pub fn press(&mut self, button: &str) {
        self.reach(button);
        let element = has(button);
        if self.browser.eval(&format!("{element}.matches('input')")) == true {
            return self.browser.with_enter(button);
        }
        self.trail.push((self.opened.clone(), button.to_owned()));
        self.pressed.insert(self.browser.eval(&format!("({MEANING})({element})")).as_str().unwrap().to_owned());
        // With scripts, the buttons of rows send nothing.
        let is_scripted =
            self.browser.eval(&format!("{element}.matches('[method=post] :not([name$=_row])') && !{element}.closest('[data-plain]')"));
        let is_held = is_scripted == true && self.way != Way::WithoutScripts;
        if is_held {
            self.browser.eval(HOLD);
        }
        let centre = "one => { one.scrollIntoView({ block: 'center' }); const { x, y, width, height } = one.getBoundingClientRect(); return { x: x + width / 2, y: y + height / 2 } }";
        self.mouse = self.browser.eval(&format!("({centre})({element})"));
        for count in if is_held { &[1, 2, 1][..] } else { &[1] } {
            if self.way == Way::Keyboard { self.browser.keys(ENTER) } else { self.click(*count) }
        }
        if is_held {
            self.browser.eval("release()");
        }
    }

    /// The response was faster than the second click or Enter. A search is not sent again: it changes nothing, and the driver does not
    /// wait for its page, which could then replace the next one that a test opens.
    fn press_once_more(&self) {
        let is_no_search = "button => button && !button.form?.matches(':not([method]), [method=get]')";
        let is_button = |element: &str| self.browser.eval(&format!("({is_no_search})({element}?.closest('button'))")) == true;
        let under_mouse = format!("document.elementFromPoint({}, {})", self.mouse["x"], self.mouse["y"]);
        match self.way {
            Way::Keyboard if is_button("document.activeElement") => self.browser.keys(ENTER),
            Way::Mouse if is_button(&under_mouse) => self.click(2),
            _ => {}
        }
    }

    /// `count` is 2 for the second click of a double click.
    fn click(&self, count: u32) {
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({"type": kind, "x": self.mouse["x"], "y": self.mouse["y"], "button": "left", "clickCount": count});
            self.browser.devtools("Input.dispatchMouseEvent", &event);
        }
    }
}

/// The number of records in the audit.
fn recorded(api: &Api) -> u64 {
    let audit = api.get("/audit?limit=1");
    audit.header("x-chrono-flow-audit-newest").and_then(|newest| newest.split('.').nth(1)?.parse().ok()).expect("the newest record")
}
