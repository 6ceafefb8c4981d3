//! Controls Chromium without a window by WebDriver (W3C), which is JSON over HTTP.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::api::Api;
use crate::port::reserve_port;
use crate::wait::eventually;

/// The key for elements in WebDriver.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
/// Keys without a character.
pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";
pub const HOME: &str = "\u{e011}";
pub const DOWN: &str = "\u{e015}";

pub struct Browser {
    driver: Child,
    api: Api,
    session: String,
    /// The address of the tested server.
    base: String,
    /// Messages in the console that a test expects.
    expected: Vec<&'static str>,
    _profile: tempfile::TempDir,
}

impl Browser {
    pub fn open(address: &str) -> Browser {
        let profile = tempfile::tempdir().expect("a temporary directory");
        // With port 0, the driver chooses a port that is free for IPv6, and exits if it is taken for IPv4.
        let reserved = reserve_port("127.0.0.1");
        let port = reserved.local_addr().expect("it is bound").port();
        let mut command = Command::new("chromedriver");
        command.arg(format!("--port={port}")).env("HOME", profile.path()).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut driver = command.spawn().expect("chromedriver is missing: install the packages `chromium` and `chromium-driver`");
        let mut lines = BufReader::new(driver.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
        let has_started = lines.by_ref().inspect(|line| eprintln!("{line}")).any(|line| line.contains("successfully on port"));
        assert!(has_started, "the driver did not start");
        let api = Api::new(&format!("127.0.0.1:{port}"));
        // Otherwise, the browser could block when its output is not read.
        std::thread::spawn(move || lines.for_each(drop));
        let arguments = [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--disable-background-networking",
            "--no-proxy-server",
            "--window-size=1440,1000",
            // These save processor time: fewer processes, no new one for each page, and no hidden pages for the address bar.
            "--disable-extensions",
            "--in-process-gpu",
            "--disable-software-rasterizer",
            "--disable-site-isolation-trials",
            "--disable-features=BackForwardCache,RenderDocument,WebUIOmniboxPopup,WebUIOmniboxAimPopup",
            &format!("--user-data-dir={}", profile.path().join("profile").display()),
        ];
        let wanted = json!({"browserName": "chrome", "goog:chromeOptions": {"args": arguments}, "goog:loggingPrefs": {"browser": "ALL"}});
        let body = json!({"capabilities": {"alwaysMatch": wanted}}).to_string();
        let answer = api.call("POST", "/session", &[], Some(&body)).expect(200);
        let session = answer["value"]["sessionId"].as_str().expect("a session").to_owned();
        Browser { driver, api, session, base: format!("http://{address}"), expected: Vec::new(), _profile: profile }
    }

    fn try_command(&self, path: &str, body: &Value) -> Result<Value, Value> {
        let path = format!("/session/{}/{path}", self.session);
        let answer = if body.is_null() { self.api.get(&path) } else { self.api.call("POST", &path, &[], Some(&body.to_string())) };
        let value = answer.json()["value"].clone();
        if answer.status == 200 { Ok(value) } else { Err(value) }
    }

    #[track_caller]
    fn command(&self, path: &str, body: &Value) -> Value {
        self.try_command(path, body).unwrap_or_else(|error| panic!("{path}: {}", error["message"]))
    }

    #[track_caller]
    pub fn go(&self, path: &str) {
        self.command("url", &json!({"url": format!("{}{path}", self.base)}));
    }

    pub fn path(&self) -> String {
        let url = self.command("url", &Value::Null);
        url.as_str().unwrap_or_default().trim_start_matches(&self.base).to_owned()
    }

    /// The value of an expression.
    #[track_caller]
    pub fn eval(&self, expression: &str) -> Value {
        self.command("execute/sync", &json!({"script": format!("return {expression}"), "args": []}))
    }

    /// The value of a promise.
    #[track_caller]
    pub fn eval_later(&self, script: &str) -> Value {
        let script = format!("const done = arguments[0]; (async () => {{ {script} }})().then(done, error => done(`${{error}}`))");
        self.command("execute/async", &json!({"script": script, "args": []}))
    }

    /// Uses the element that `selector` matches (CSS, or XPath that begins with `//`). Waits until it exists.
    #[track_caller]
    fn with(&self, selector: &str, action: &str, body: &Value) -> Value {
        let using = if selector.starts_with("//") { "xpath" } else { "css selector" };
        let mut last = Value::Null;
        let find = json!({"using": using, "value": selector});
        let done = || {
            let element = self.try_command("element", &find)?;
            self.try_command(&format!("element/{}/{action}", element[ELEMENT].as_str().unwrap_or_default()), body)
        };
        let mut tries = 0;
        eventually(&format!("{action} of {selector}"), || match done() {
            Ok(value) => Some(value),
            Err(error) => {
                tries += 1;
                if tries % 100 == 0 && error != last {
                    eprintln!("{selector}: {}\n{}", error["message"], self.text());
                    last = error;
                }
                None
            }
        })
    }

    #[track_caller]
    pub fn click(&self, selector: &str) {
        self.with(selector, "click", &json!({}));
    }

    /// Clicks a button or link with this text.
    #[track_caller]
    pub fn press(&self, text: &str) {
        self.click(&format!("//*[(self::button or self::a or self::summary) and normalize-space()='{text}']"));
    }

    /// Replaces the text of a field.
    #[track_caller]
    pub fn fill(&self, selector: &str, text: &str) {
        self.with(selector, "clear", &json!({}));
        self.with(selector, "value", &json!({"text": text}));
    }

    /// Sends the form of a field.
    #[track_caller]
    pub fn with_enter(&self, selector: &str) {
        self.with(selector, "value", &json!({"text": ENTER}));
    }

    /// Presses keys at the current focus.
    #[track_caller]
    pub fn keys(&self, keys: &str) {
        let press = |key: char| [json!({"type": "keyDown", "value": key}), json!({"type": "keyUp", "value": key})];
        let actions: Vec<Value> = keys.chars().flat_map(press).collect();
        self.command("actions", &json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]}));
    }

    /// The visible text of the page.
    pub fn text(&self) -> String {
        let text = self.try_command("execute/sync", &json!({"script": "return document.body.innerText", "args": []}));
        text.ok().and_then(|text| text.as_str().map(str::to_owned)).unwrap_or_default()
    }

    #[track_caller]
    pub fn sees(&self, text: &str) {
        let mut last = String::new();
        let is_there = || {
            last = self.text();
            last.contains(text).then_some(())
        };
        let found = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| eventually(text, is_there)));
        assert!(found.is_ok(), "the page does not say {text:?}:\n{last}");
    }

    /// Waits until an expression is true.
    #[track_caller]
    pub fn until(&self, expression: &str) {
        let is_true = json!({"script": format!("return Boolean({expression})"), "args": []});
        eventually(expression, || (self.try_command("execute/sync", &is_true) == Ok(json!(true))).then_some(()));
    }

    /// Continues in another tab. They are counted from 0, in the order in which they were opened.
    #[track_caller]
    pub fn switch_to_tab(&self, number: usize) {
        let tab = eventually("the tab is open", || self.command("window/handles", &Value::Null).get(number).cloned());
        self.command("window", &json!({"handle": tab}));
    }

    pub fn resize(&self, width: u32, height: u32) {
        let metrics = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", &metrics);
    }

    /// Sends a command of Chromium's own protocol.
    #[track_caller]
    pub fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.command("goog/cdp/execute", &json!({"cmd": command, "params": parameters}))
    }

    /// Accepts messages with this text in the console.
    pub fn expect(&mut self, message: &'static str) {
        self.expected.push(message);
    }

    /// Fails if the console has errors or warnings, for example about the content security policy.
    #[track_caller]
    pub fn check_console(&self) {
        let entries = self.command("se/log", &json!({"type": "browser"}));
        let is_expected = |text: &str| self.expected.iter().any(|expected| text.contains(expected));
        let messages = entries.as_array().into_iter().flatten().filter_map(|entry| entry["message"].as_str());
        let wrong: Vec<&str> = messages.filter(|text| !is_expected(text)).collect();
        assert!(wrong.is_empty(), "the console at {}: {wrong:#?}", self.path());
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- the page\n{}\n---", self.text());
        } else {
            self.check_console();
        }
        let _ = self.api.try_call("DELETE", &format!("/session/{}", self.session), &[], None);
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
