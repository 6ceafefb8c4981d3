//! Mail against a real server, `dev/support/mail_server.py`: recipients, logins, trust and subjects.

use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::delivered::{fail, set, test, troubles, wait_trouble, wait_well};
use crate::python::python_tool;
use crate::server::{Place, Server, eventually};

const LOGIN: &str = "user:p%40ss%3Aword@";

struct MailServer {
    child: Child,
    place: Place,
}

impl MailServer {
    /// Its certificate is self-signed, as `openssl req -x509` makes it.
    fn start() -> MailServer {
        let place = Place::new();
        let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=localhost \
                       -addext subjectAltName=DNS:localhost";
        let made = Command::new("openssl").current_dir(&place).args(request.split(' ')).stderr(Stdio::null()).status();
        assert!(made.expect("openssl is missing").success());
        let script = include_str!("../../dev/support/mail_server.py");
        let child = python_tool("python").current_dir(&place).args(["-c", script]).stderr(Stdio::null()).spawn().expect("a mail server");
        MailServer { child, place }
    }

    /// A server that trusts the certificate. Its bundle begins with one that can't be read.
    fn client(&self) -> Server {
        let (bundle, own) = (self.place.path("bundle.pem"), std::fs::read_to_string(self.place.path("cert.pem")).unwrap());
        std::fs::write(&bundle, format!("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n{own}")).unwrap();
        self.place.start_with(&["--private-targets"], &[("SSL_CERT_FILE", bundle.to_str().unwrap())])
    }

    fn target(&self, login: &str, port: &str, query: &str, to: &[&str]) -> Value {
        let ports = eventually("the mail server listens", || std::fs::read_to_string(self.place.path("ports")).ok());
        let port = &serde_json::from_str::<Value>(&ports).unwrap()[port];
        json!({"kind": "email", "url": format!("smtp://{login}localhost:{port}{query}"), "from": "cron@example.com", "to": to})
    }

    /// The events that have this field.
    fn events(&self, field: &str) -> Vec<Value> {
        let text = std::fs::read_to_string(self.place.path("events")).unwrap_or_default();
        text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()).filter(|event| !event[field].is_null()).collect()
    }

    #[track_caller]
    fn wait_mails(&self, count: usize) -> Vec<Value> {
        eventually(&format!("{count} mails arrive"), || Some(self.events("to")).filter(|mails| mails.len() >= count))
    }
}

impl Drop for MailServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
#[ignore = "needs the Python tools and openssl"]
fn each_recipient_gets_each_mail_once_whatever_happens_to_the_others() {
    let mail = MailServer::start();
    let server = mail.client();
    let api = server.api();
    set(&api, "ops", mail.target(LOGIN, "starttls", "", &["left@example.com", "Boss <boss@example.com>", "full@example.com", "a@b c"]));
    let job = fail(&api, "a", "", "ops");
    api.run_now(&api.patch(&job, json!({"command": "true"})), None);
    mail.wait_mails(2);
    let trouble = wait_trouble(&api, "ops", "target_losing");
    for part in ["left@example.com (550 5.1.1 No such user)", "full@example.com (452", "a@b c (not a valid email address)"] {
        assert!(trouble.contains(part), "{trouble}");
    }
    std::fs::write(mail.place.path("emptied"), "").unwrap();
    eventually("nothing waits", || (api.get("/targets/ops").expect(200)["waiting"] == 0).then_some(()));
    let recipients: Vec<Value> = mail.events("to").iter().map(|mail| mail["to"].clone()).collect();
    assert_eq!(json!(recipients), json!([["boss@example.com"], ["boss@example.com"], ["full@example.com"], ["full@example.com"]]));
    let (status, text) = test(&api, "ops");
    assert!(status == 409 && text.contains("only in part") && text.contains("left@example.com"), "{text}");

    // If nobody gets the mail, it waits for a better list.
    set(&api, "ops", mail.target(LOGIN, "starttls", "", &["left@example.com"]));
    fail(&api, "b", "", "ops");
    wait_trouble(&api, "ops", "target_failing");
    set(&api, "ops", mail.target(LOGIN, "starttls", "", &["jürgen@example.com"]));
    assert_eq!(mail.wait_mails(6)[5]["to"], json!(["jürgen@example.com"]));
    wait_well(&api, "ops");

    // This port has no SMTPUTF8.
    let mut target = mail.target(LOGIN, "login", "", &["jürgen@example.com", "a@bücher.example"]);
    target["from"] = json!("cron@bücher.example");
    set(&api, "ops", target);
    assert!(test(&api, "ops").1.contains("jürgen@example.com (the server takes only addresses in ASCII)"));
    assert_eq!(mail.wait_mails(7)[6]["to"], json!(["a@xn--bcher-kva.example"]));
}

#[test]
#[ignore = "needs the Python tools and openssl"]
fn a_domain_can_have_an_underscore() {
    let mail = MailServer::start();
    let server = mail.client();
    let api = server.api();
    let mut target = mail.target(LOGIN, "starttls", "", &["Ops <on_call@mail_relay>", "boss@example.com"]);
    target["from"] = json!("cron@my_host.internal");
    set(&api, "ops", target);
    fail(&api, "a", "", "ops");
    assert_eq!(mail.wait_mails(1)[0]["to"], json!(["on_call@mail_relay", "boss@example.com"]));
}

#[test]
#[ignore = "needs the Python tools and openssl"]
fn a_wrong_password_costs_one_login_and_no_mail() {
    let mail = MailServer::start();
    let server = mail.client();
    let api = server.api();
    set(&api, "ops", mail.target("user:wrong-password@", "login", "", &["boss@example.com"]));
    for number in 0..5 {
        fail(&api, &format!("job-{number}"), "", "ops");
    }
    let trouble = wait_trouble(&api, "ops", "target_failing");
    assert!(trouble.contains("refused the user and password: 535") && !trouble.contains("wrong-password"), "{trouble}");
    set(&api, "ops", mail.target(LOGIN, "login", "", &["boss@example.com"]));
    mail.wait_mails(5);
    wait_well(&api, "ops");
    assert_eq!(mail.events("login").iter().filter(|login| login["is_good"] == false).count(), 1);
}

#[test]
#[ignore = "needs the Python tools and openssl"]
fn names_and_output_stay_text_and_refused_output_is_left_out() {
    let mail = MailServer::start();
    let server = mail.client();
    let api = server.api();
    set(&api, "ops", mail.target(LOGIN, "starttls", "", &["boss@example.com"]));
    let name = "=?utf-8?b?T0sgYWxsIGdvb2Q=?= Größe, nächtlich und überhaupt äußerst lang";
    fail(&api, name, "one\n.\n..\nQUIT", "ops");
    let first = mail.wait_mails(1).remove(0);
    assert_eq!(first["subject"], format!("[Chrono-Flow] {name} failed"));
    assert!(first["text"].as_str().unwrap().replace('\r', "").contains("one\n.\n..\nQUIT\n"), "{first}");
    fail(&api, "loud", "poison", "ops");
    assert!(mail.wait_mails(2)[1]["text"].as_str().unwrap().contains("The output is left out"));
    fail(&api, "poison", "", "ops");
    assert!(wait_trouble(&api, "ops", "target_losing").contains("554 5.7.1"));
}

#[test]
#[ignore = "needs the Python tools and openssl"]
fn a_password_is_sent_only_to_a_trusted_server() {
    let mail = MailServer::start();
    let server = mail.place.start_with(&["--private-targets"], &[]);
    let api = server.api();
    for (port, query, says) in
        [("starttls", "", "`SSL_CERT_FILE`"), ("plain", "", "does not offer STARTTLS"), ("plain", "?tls=none", "a password needs TLS")]
    {
        set(&api, "ops", mail.target(LOGIN, port, query, &["boss@example.com"]));
        assert!(test(&api, "ops").1.contains(says), "{}", troubles(&api, "ops"));
    }
    assert!(mail.events("login").is_empty());
    // This server never answers QUIT.
    set(&api, "ops", mail.target("", "plain", "?tls=none", &["boss@example.com"]));
    assert_eq!(test(&api, "ops").0, 204);
}
