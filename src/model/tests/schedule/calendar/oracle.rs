//! Compares the fates of random cases with those that oracle.py calculates with numpy and zoneinfo.

use std::collections::BTreeMap;
use std::process::Command;

use chrono_flow_model::{Reason, UnixMs};

use super::{Case, DAY_MS, History};
use crate::random::{Random, cases, seed};

#[test]
#[ignore = "needs Python"]
fn fates_agree_with_the_business_days_of_numpy() {
    let mut random = Random::new(seed());
    let all: Vec<Case> = (0..cases(2_000)).map(|_| Case::random(&mut random)).collect();
    let input = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&input, all.iter().map(|case| format!("{}\n", case.json())).collect::<String>()).unwrap();
    let mut python = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/python/bin/python"));
    let output = python.args(["-c", include_str!("oracle.py")]).stdin(input.reopen().unwrap()).output();
    let output = output.expect("Python is missing: run scripts/install-test-tools");
    let lines = String::from_utf8(output.stdout).unwrap();
    assert_eq!(lines.lines().count(), all.len(), "{}", String::from_utf8_lossy(&output.stderr));
    for (case, line) in all.iter().zip(lines.lines()) {
        let expected: BTreeMap<UnixMs, Result<UnixMs, Reason>> = serde_json::from_str(line).unwrap();
        let mut history = History::default();
        history.decide(case, case.after, case.to + 33 * DAY_MS);
        for fire in history.fates.keys().chain(expected.keys()).filter(|fire| **fire <= case.to) {
            assert_eq!(history.fates.get(fire), expected.get(fire), "{fire} {}", case.json());
        }
    }
}
