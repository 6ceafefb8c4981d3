//! Signatures against published examples, and pointers against another reader of JSON.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::Value;

use super::*;
use crate::UnixMs;

const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");

fn call(headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> Call {
    Call { headers: headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(), key: None, body: body.as_ref().into() }
}

fn value(pointer: &str, call: &Call) -> Result<String, String> {
    let hook = Hook { parameters: [("A".into(), pointer.into())].into(), ..Hook::of_job("j".into()) };
    hook.check().map_err(|misfit| misfit.to_string())?;
    match hook.select(call).map_err(|refused| refused.reason)? {
        Selection::Start(values) => Ok(values["A"].clone()),
        Selection::Filtered(why) => panic!("{why}"),
    }
}

/// From the tests of the specification's own libraries.
#[test]
fn the_example_of_standard_webhooks_is_valid_for_five_minutes() {
    let check = |brand: &str, id: &str, signatures: &str, late_s: i64| {
        let names = ["id", "timestamp", "signature"].map(|name| format!("{brand}-{name}"));
        let call = call(&[(&names[0], id), (&names[1], "1614265330"), (&names[2], signatures)], r#"{"test": 2432232314}"#);
        Verify::Standard.check("h", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", &call, UnixMs((1_614_265_330 + late_s) * 1_000)).is_ok()
    };
    let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
    let right = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
    assert_eq!([-301, -300, 0, 300, 301].map(|late_s| check("webhook", id, right, late_s)), [false, true, true, true, false]);
    assert!(check("svix", id, &format!("v1,AAAA v1a,? {right} v2"), 0));
    assert!(!check("webhook", "another", right, 0));
    assert!([&right.replace("v1", "v2"), &right[..11], "v1,", ""].iter().all(|wrong| !check("webhook", id, wrong, 0)));
}

#[test]
fn events_of_gitlab_that_share_a_uuid_are_different_deliveries() {
    let ids = |hook: &str, id: &str, body: &str| {
        let call = call(&[("x-gitlab-token", "k"), ("x-gitlab-event-uuid", "e"), ("idempotency-key", id)], body);
        Verify::Gitlab.check(hook, "k", &call, UnixMs(0)).unwrap().ids
    };
    assert_eq!(ids("h", "1", "a"), ids("h", "1", "b"));
    assert_ne!(ids("h", "1", "a"), ids("h", "2", "a"));
    assert_ne!(ids("h", "1", "a"), ids("other", "1", "a"));
    assert_ne!(ids("h", "", "a"), ids("h", "", "b"));
}

#[test]
fn a_value_is_the_text_that_the_sender_wrote() {
    for json in ["123456789012345678901234567890", "1.10", "-0", "1e999", "true", "[1.0, {\"b\" :2}]"] {
        assert_eq!(value("/a", &call(&[FORM], format!(" {{\"a\": {json} }}"))).as_deref(), Ok(json));
    }
    assert_eq!(value("/a", &call(&[FORM], "payload=%7B%22a%22%3A%22x+%2B%22%7D")).unwrap(), "x +");
    assert_eq!(value("/a", &call(&[FORM], "b=1&a=%22%ef%bf%bd")).unwrap(), "\"\u{fffd}");
    assert_eq!(value("", &call(&[], "plain\n")).unwrap(), "plain\n");
    let deep = format!("[{}{},7]", "[".repeat(100_000), "]".repeat(100_000));
    assert_eq!(value("/1", &call(&[], deep)).unwrap(), "7");
}

#[test]
fn a_value_that_is_missing_or_in_doubt_is_refused() {
    for (pointer, body, says) in [
        ("/a/b", r#"{"a": "b"}"#, "has no `/a/b`"),
        ("/01", "[1, 2]", "has no"),
        ("/a", r#"{"a": null}"#, "is null"),
        ("/a/b", r#"{"a": {"b": 1}, "\u0061": 2}"#, "`/a` twice"),
        ("/a", "a=1&a=2", "twice"),
        ("/a", "a=%E4", "not UTF-8"),
        ("/a", r#"{"a": "\u0000"}"#, "NUL"),
        ("/a", r#"{"a": "\ud800"}"#, "Unicode"),
        ("/a", r#"{"a": 1} x"#, "not valid JSON"),
        ("", &"x".repeat(70_000), "bytes"),
        ("a.b", "{}", "a JSON pointer"),
        ("/a~", "{}", "a JSON pointer"),
    ] {
        let why = value(pointer, &call(&[FORM], body)).unwrap_err();
        assert!(why.contains(says), "{pointer}: {why}");
    }
}

#[test]
fn a_condition_ignores_the_case_of_a_boolean_but_not_of_a_string() {
    let hook = Hook { when: [("/0".into(), "False".into())].into(), ..Hook::of_job("j".into()) };
    let starts = |body: &str| matches!(hook.select(&call(&[], body)), Ok(Selection::Start(_)));
    assert_eq!(["[false]", "[true]", r#"["False"]"#, r#"["false"]"#].map(starts), [true, false, true, false]);
}

#[test]
fn a_plus_in_the_key_needs_no_escape_in_a_query() {
    let call = Call { key: Some("a b".into()), ..call(&[], "") };
    assert_eq!(["a+b", "a b", "ab"].map(|key| Verify::Token.check("h", key, &call, UnixMs(0)).is_ok()), [true, true, false]);
}

#[test]
fn the_refusal_of_a_multipart_form_names_the_cause() {
    let body = "--x\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--x--\r\n";
    let why = value("/a", &call(&[("content-type", "multipart/form-data; boundary=x")], body)).unwrap_err();
    assert!(why.contains("is multipart"), "{why}");
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![Just(Value::Null), any::<i64>().prop_map(Value::from), "[\"\\\\,:}ä\n]{0,4}".prop_map(Value::from)];
    leaf.prop_recursive(3, 60, 6, |inner| {
        let object = prop::collection::btree_map("[0ä/~]?", inner.clone(), 0..8).prop_map(Value::from_iter);
        prop_oneof![prop::collection::vec(inner, 0..4).prop_map(Value::from), object]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_pointer_finds_the_same_as_in_a_tree(json in any_json(), pointer in "(/(0|1|ä|~0|~1)?){1,3}", is_pretty: bool) {
        let found = value(&pointer, &call(&[], if is_pretty { format!("{json:#}") } else { json.to_string() }));
        match json.pointer(&pointer) {
            None | Some(Value::Null) => prop_assert!(found.is_err()),
            Some(Value::String(text)) => prop_assert_eq!(&found.unwrap(), text),
            Some(other) => prop_assert_eq!(&serde_json::from_str::<Value>(&found.unwrap()).unwrap(), other),
        }
    }

    #[test]
    fn a_damaged_payload_gives_a_value_only_if_it_is_still_json(json in any_json(), place: usize, byte: u8) {
        let mut body = format!("[1,{json}]").into_bytes();
        body.insert(place % body.len(), byte);
        let is_json = serde_json::from_slice::<serde::de::IgnoredAny>(&body).is_ok();
        prop_assert!(value("/1", &call(&[], body)).is_err() || is_json);
    }
}
