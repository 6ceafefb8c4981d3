//! The check of values, and the way of rules through JSON.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::budget::{Abandoned, Budget};
use crate::jobs::rules;
use crate::{JobSpec, Misfit, SpecText, UnixMs, Values, form};

fn read(mut job: Value) -> Result<JobSpec, Misfit> {
    job["name"] = "a".into();
    job["command"] = "true".into();
    form::check(JobSpec::schema(), &job, "")?;
    let mut spec = serde_json::from_value(job.clone()).unwrap();
    rules::check(&mut spec, job.as_object().unwrap(), None, UnixMs(0)).map(|()| spec)
}

/// Also checks that the worker agrees with the server.
fn allows(rule: &Value, value: &str) -> bool {
    let spec = read(json!({"parameters": {"P": rule}})).unwrap();
    let given = Values::from([("P".into(), value.into()), ("CHRONO_FLOW_SHARD".into(), "1".into())]);
    let sent = SpecText::of(&spec).unwrap().with_parameters(&given).read().unwrap();
    assert_eq!(sent.parameters["P"].as_deref(), Some(value));
    assert_eq!(sent.declared().check(&Values::new()), spec.declared().check(&given));
    spec.declared().check(&given).is_ok()
}

#[test]
fn a_rule_allows_only_its_values() {
    let long = "a".repeat(1025);
    for (rule, good, bad) in [
        (json!(null), &["", " "][..], &[][..]),
        (json!({}), &["a b", "0"], &["", " \t\n", "\u{a0}", "\u{200b}"]),
        (json!({"default": "a"}), &["b"], &[""]),
        (json!({"default": ""}), &["", "b"], &[" "]),
        (json!({"type": "integer"}), &["0", "-12"], &["007", "+1", "-0", "1.0", "1e3", " 1", "1,000", "9223372036854775808"]),
        (json!({"type": "boolean"}), &["true", "false"], &["True", "no", "1"]),
        (json!({"type": "date"}), &["2028-02-29"], &["2027-02-29", "20270101", "2027-1-1", "2027-01-01T00:00", "01/02/2027"]),
        (json!({"choices": ["eu", "1.10"]}), &["eu", "1.10"], &["EU", "eu ", "1.1"]),
        (json!({"pattern": "a|ab"}), &["a", "ab"], &["abc", "cab", "a\n"]),
        (json!({"pattern": "(?m)^\\d+$"}), &["12"], &["1\nx", "١٢"]),
        (json!({"pattern": "(?x) a+ # letters"}), &["aa"], &["ab", "a\n"]),
        (json!({"pattern": "(a*)*"}), &[&long[1..]], &["", &long]),
        (json!({"pattern": "[A-Za-z0-9._-]{1,255}"}), &["a.b"], &["a/b"]),
    ] {
        good.iter().for_each(|value| assert!(allows(&rule, value), "{rule} {value:?}"));
        bad.iter().for_each(|value| assert!(!allows(&rule, value), "{rule} {value:?}"));
    }
}

#[test]
fn a_rule_that_cannot_work_is_refused_at_its_field() {
    for (rule, field) in [
        (json!({"type": "number"}), "type"),
        (json!({"requird": true}), "requird"),
        (json!({"type": "integer", "default": ""}), "default"),
        (json!({"required": true, "default": ""}), "default"),
        (json!({"choices": ["a"], "default": "b"}), "default"),
        (json!({"choices": []}), "choices"),
        (json!({"choices": ["a", "a"]}), "choices[1]"),
        (json!({"choices": ["a", "B"], "pattern": "[a-z]"}), "choices[1]"),
        (json!({"choices": ["today"], "type": "date"}), "choices[0]"),
        (json!({"pattern": "a)|(b"}), "pattern"),
        (json!({"pattern": "(a{1000}){1000}"}), "pattern"),
    ] {
        assert_eq!(read(json!({"parameters": {"P": rule}})).unwrap_err().path(), format!("parameters.P.{field}"));
    }
    for mut job in [json!({"schedule": "@daily"}), json!({"at": "2099-01-01T00:00:00Z"}), json!({"env": {"P": ""}})] {
        job["parameters"] = json!({"P": {"required": true}});
        assert_eq!(read(job).unwrap_err().path(), "parameters.P");
    }
}

#[test]
fn only_a_job_with_a_rule_keeps_its_order_and_needs_level_7() {
    for (given, stored, level) in [
        (json!({"Z": "1", "A": null}), r#"{"A":null,"Z":"1"}"#, 3),
        (
            json!({"Z": "1", "kind": {"default": "No", "type": "boolean"}, "A": null}),
            r#"{"Z":"1","kind":{"type":"boolean","default":"false"},"A":null}"#,
            7,
        ),
    ] {
        let spec = read(json!({"parameters": given})).unwrap();
        let text = SpecText::of(&spec).unwrap();
        assert_eq!(text.as_str(), format!(r#"{{"command":"true","kind":"level {level}","name":"a","parameters":{stored}}}"#));
        assert_eq!(postcard::from_bytes(&postcard::to_vec(&spec).unwrap()), Ok(spec));
    }
}

#[test]
fn a_check_ends_when_its_client_leaves_and_matches_a_default_only_once() {
    let spec = read(json!({"parameters": {"P": {"pattern": "a+", "default": "a"}}})).unwrap();
    let check = spec.declared().checker(true);
    let budget = Budget::new(0);
    assert_eq!(budget.run(|| check(&Values::new())), Ok(Ok(())), "no check is too costly");

    budget.end();
    assert_eq!(budget.run(|| check(&Values::from([("P".into(), "a".into())]))), Err(Abandoned));
    assert_eq!(budget.run(|| check(&Values::new())), Ok(Ok(())), "a second match would be abandoned");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(54), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_pattern_lets_a_part_of_the_value_go_unchecked(pattern in "[ab|()*?^$]{1,6}", before in "[ab]{0,2}", after in "[ab]{0,2}") {
        let rule = json!({"pattern": pattern});
        let is_valid = read(json!({"parameters": {"P": rule}})).is_ok();
        prop_assert!(!is_valid || !allows(&rule, &[before, after].join("/")));
    }
}

#[test]
fn a_refusal_reads_back() {
    let job = json!({"name": "a", "command": "c", "parameters": {"day": {"required": true}}});
    let spec: JobSpec = serde_json::from_value(job).unwrap();
    let refusal = spec.declared().check(&Values::default()).unwrap_err();
    let read = |error: Option<&str>| spec.declared().refusal_in(error, &Values::default());
    assert_eq!(read(Some(&refusal.to_string())), Some(refusal));
    assert_eq!(read(Some("the parameter `other` needs a value")), None);
    assert_eq!(read(None), None);
}
