//! Seeded tests: no change of a record goes unnoticed, and random schedules keep the meaning that their dialect gives them.

use jiff::civil::{Date, date};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::super::{cronicle, dkron, kubernetes};
use super::samples::{self, Importer, changed, messages, parsed};
use crate::import::carried::Import;
use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::Schedule;

const SAMPLES: [(Importer, &str); 5] = [
    (kubernetes::read, samples::CRON_JOB),
    (dkron::read, samples::DKRON_SHELL),
    (dkron::read, samples::DKRON_HTTP),
    (cronicle::read, samples::CRONICLE),
    (cronicle::read, samples::CRONICLE_URL),
];
/// The parts of the samples that are known not to matter.
const DISMISSED: &str = "apiVersion status creationTimestamp generation resourceVersion uid meta.helm.sh~1release-name \
    failedJobsHistoryLimit successfulJobsHistoryLimit template/metadata/labels containers/0/name terminationMessagePath \
    terminationMessagePolicy id success_count error_count last_error last_success next username modified created rows params/0/title \
    params/1/title categories/0/description algo stagger";

fn imported((read, sample): (Importer, &str), record: &Value) -> Import {
    samples::import(read, &if sample == samples::CRONICLE { samples::export(record) } else { record.to_string() })
}

/// The pointers to all values that matter, with the values.
fn places(value: &Value, pointer: &str) -> Vec<(String, Value)> {
    if DISMISSED.split_whitespace().any(|key| pointer.ends_with(&format!("/{key}"))) {
        return Vec::new();
    }
    let members: Vec<(String, &Value)> = match value {
        Value::Object(members) => members.iter().map(|(key, value)| (key.replace('/', "~1"), value)).collect(),
        Value::Array(items) => items.iter().enumerate().map(|(index, value)| (index.to_string(), value)).collect(),
        _ => Vec::new(),
    };
    members
        .iter()
        .flat_map(|(key, value)| places(value, &format!("{pointer}/{key}")))
        .chain([(pointer.to_owned(), value.clone())])
        .collect()
}

fn any_value() -> impl Strategy<Value = Value> {
    prop_oneof![
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        (0..70u32).prop_map(|number| Value::from(f64::from(number) / 2.0)),
        "[ -~é\n]{1,8}".prop_map(Value::from),
        select(vec![json!([1]), json!(["a"]), json!([[{}]]), json!({"a": "b"}), json!({"name": {"a": 1}}), json!(u64::MAX)]),
    ]
}

/// One item of a field in the dialect of robfig/cron. The oracle uses this structure, and so needs no parser.
#[derive(Clone, Debug)]
struct Item {
    /// None is a star.
    from: Option<u32>,
    to: Option<u32>,
    step: Option<u32>,
    /// Selects `?` instead of `*`, and names instead of numbers.
    is_fancy: bool,
}

const BOUNDS: [(u32, u32); 6] = [(0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 6)];
const NAMES: [&str; 6] = ["", "", "", "", "- Jan feb MAR apr may jun jul aug sep oct nov dec", "sun MON Tue wed thu fri sat"];

fn any_field((first, last): (u32, u32)) -> impl Strategy<Value = Vec<Item>> {
    let step = prop_oneof![4 => Just(None), 3 => (1..=7u32).prop_map(Some), 1 => (1..=2 * last).prop_map(Some)];
    let item = (0..3, first..=last, first..=last, step, any::<bool>()).prop_map(|(shape, a, b, step, is_fancy)| {
        let (from, to) = [(None, None), (Some(a), None), (Some(a.min(b)), Some(a.max(b)))][shape as usize];
        Item { from, to, step, is_fancy }
    });
    prop::collection::vec(item, 1..=2)
}

/// A list of Cronicle. Dates end at the 29th, because we refuse a schedule that never fires.
fn any_list((first, last): (u32, u32)) -> impl Strategy<Value = Vec<u32>> {
    prop::collection::vec(first..=if last == 31 { 29 } else { last }, 0..4)
}

fn text_of(items: &[Item], field: usize) -> String {
    let text = |item: &Item| {
        let name = |value: u32| NAMES[field].split_whitespace().nth(value as usize).filter(|_| item.is_fancy).map(str::to_owned);
        let value = |value: u32| name(value).unwrap_or(value.to_string());
        let from = item.from.map_or(if item.is_fancy { "?" } else { "*" }.to_owned(), value);
        let (to, step) = (item.to.map(|to| format!("-{}", value(to))), item.step.map(|step| format!("/{step}")));
        format!("{from}{}{}", to.unwrap_or_default(), step.unwrap_or_default())
    };
    items.iter().map(text).collect::<Vec<_>>().join(",")
}

fn has(items: &[Item], field: usize, value: u32) -> bool {
    items.iter().any(|item| {
        let from = item.from.unwrap_or(BOUNDS[field].0);
        let is_single = item.from.is_some() && item.step.is_none();
        let to = item.to.unwrap_or(if is_single { from } else { BOUNDS[field].1 });
        (from..=to).contains(&value) && (value - from).is_multiple_of(item.step.unwrap_or(1))
    })
}

/// Compares the imported schedule with an oracle: on which days of a leap year it fires, and when on the first of them.
fn check_fires(import: &Import, is_day: impl Fn(Date) -> bool, is_time: impl Fn(usize, u32) -> bool) -> Result<(), TestCaseError> {
    let job = samples::only(import);
    let schedule = job["schedule"].as_str().map(|text| Schedule::parse(text, None, 0, UnixMs(0)).expect(text));
    let start = |day: Date| UnixMs::from_secs(day.duration_since(date(1970, 1, 1)).as_secs());
    let year = || date(2028, 1, 1).series(jiff::Span::new().days(1)).take(366);
    let fires =
        |day: &Date| schedule.as_ref().is_some_and(|it| it.count_between(start(*day).plus_secs(-1), start(*day).plus_secs(86_399)) > 0);
    prop_assert_eq!(year().find(|day| fires(day) != is_day(*day)), None, "{}", job["schedule"]);
    let (Some(schedule), Some(day)) = (schedule, year().find(|day| is_day(*day))) else { return Ok(()) };
    // A schedule is a product of its fields. So it is enough to vary one field of the first fire at a time.
    let first = [0, 1, 2].map(|field| (0..60).find(|value| is_time(field, *value)).unwrap_or_default());
    for (field, value) in (0..3).flat_map(|field| (0..=BOUNDS[field].1).map(move |value| (field, value))) {
        let mut time = first;
        time[field] = value;
        let at = start(day).plus_secs((time[0] + 60 * time[1] + 3_600 * time[2]).into());
        prop_assert_eq!(schedule.next_after(at.plus_secs(-1)) == Some(at), is_time(field, value), "{} at {}", job["schedule"], at);
    }
    Ok(())
}

fn parts(day: Date) -> (u32, u32, u32) {
    (day.day() as u32, day.month() as u32, day.weekday().to_sunday_zero_offset() as u32)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn an_extra_key_is_converted_or_reported(sample in 0..SAMPLES.len(), place: Index, key in "zz[a-z]{1,5}", value in any_value()) {
        let sample = SAMPLES[sample];
        let is_record = |pointer: &str| !pointer.is_empty() || sample.1 != samples::CRONICLE;
        let mut objects = places(&parsed(sample.1), "");
        objects.retain(|(pointer, value)| value.as_object().is_some_and(|members| !members.is_empty()) && is_record(pointer));
        let pointer = format!("{}/{key}", place.get(&objects).0);
        let import = imported(sample, &changed(sample.1, &pointer, value));
        let is_converted = import.jobs.iter().any(|job| Value::from(job.fields.clone()).to_string().contains(&key));
        prop_assert!(is_converted || messages(&import).contains(&format!("{key}`")), "{pointer}: {}", messages(&import));
    }

    #[test]
    fn a_value_of_another_type_is_converted_or_reported(sample in 0..SAMPLES.len(), place: Index, value in any_value()) {
        let sample = SAMPLES[sample];
        let mut all = places(&parsed(sample.1), "");
        all.pop();
        let (pointer, old) = place.get(&all);
        if old.is_null() || std::mem::discriminant(old) == std::mem::discriminant(&value) {
            return Ok(());
        }
        let outcome = |value: &Value| {
            let import = imported(sample, &changed(sample.1, pointer, value.clone()));
            (messages(&import), import.jobs.into_iter().map(|job| (job.name, job.fields, job.notes)).collect::<Vec<_>>())
        };
        let new = outcome(&value);
        if value.is_array() || value.is_object() || old.is_array() || old.is_object() {
            // Cronicle's `timing` and the settings that we don't have can be switched off.
            let is_off = value == false || value == 0.0 || ["0", "n", "N", "f", "F"].contains(&value.as_str().unwrap_or_default());
            prop_assert!(!new.0.is_empty() || is_off, "{pointer}: {value}");
        } else if new.0.is_empty() {
            // A value that is accepted in silence means what its text means.
            prop_assert_eq!(new, outcome(&value.as_str().map_or_else(|| value.to_string(), str::to_owned).into()), "{}", pointer);
        }
    }

    #[test]
    fn schedules_of_kubernetes_and_dkron_keep_their_meaning(fields in BOUNDS.map(any_field), is_dkron: bool) {
        let words: Vec<String> = fields.iter().enumerate().map(|(field, items)| text_of(items, field)).collect();
        let (sample, pointer, text) =
            if is_dkron { (SAMPLES[1], "/schedule", words.join(" ")) } else { (SAMPLES[0], "/spec/schedule", words[1..].join(" ")) };
        let has_star = [3, 5].iter().flat_map(|field| &fields[*field]).any(|item| item.from.is_none() && item.step.unwrap_or(1) == 1);
        let is_day = |day: Date| {
            let (day, month, weekday) = parts(day);
            let (by_date, by_weekday) = (has(&fields[3], 3, day), has(&fields[5], 5, weekday));
            has(&fields[4], 4, month) && if has_star { by_date && by_weekday } else { by_date || by_weekday }
        };
        let is_time = |field: usize, value: u32| if field == 0 && !is_dkron { value == 0 } else { has(&fields[field], field, value) };
        check_fires(&imported(sample, &changed(sample.1, pointer, text.into())), is_day, is_time)?;
    }

    #[test]
    fn timings_of_cronicle_keep_their_meaning(lists in BOUNDS.map(any_list)) {
        let timing = json!({"minutes": lists[1], "hours": lists[2], "days": lists[3], "months": lists[4], "weekdays": lists[5]});
        let import = imported(SAMPLES[4], &changed(samples::CRONICLE_URL, "/timing", timing));
        if !import.failed.is_empty() {
            prop_assert!(!lists[3].is_empty() && !lists[5].is_empty() && messages(&import).contains("weekday"), "{}", messages(&import));
            return Ok(());
        }
        let has = |field: usize, value: u32| if field == 0 { value == 0 } else { lists[field].is_empty() || lists[field].contains(&value) };
        let is_day = |day: Date| {
            let (day, month, weekday) = parts(day);
            has(3, day) && has(4, month) && has(5, weekday)
        };
        check_fires(&import, is_day, has)?;
    }
}
