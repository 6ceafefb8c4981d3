//! Tests of the time zone data: its version is shown, and newer data of the system is a warning if it would move a job.

use std::fs;
use std::process::Command;

use chrono_flow_model::schedule::ZoneDataVersion;
use serde_json::{Value, json};

use crate::api::{instant, parse_ms};
use crate::server::{Place, eventually, now_ms};

const DAY_S: i64 = 86_400;

/// A TZif file (RFC 9636) of a zone that has this offset in hours, and one hour more from `change_s` on. It has no yearly rule.
fn zone_file(hours: i32, change_s: i64) -> Vec<u8> {
    let part = |transitions: u32, times: &[u8]| {
        let counts = [0, 0, 0, transitions, 2, 4].map(u32::to_be_bytes).concat();
        let kinds = [hours, hours + 1].map(|hours| [&(hours * 3_600).to_be_bytes()[..], &[0, 0]].concat()).concat();
        [b"TZif2".as_slice(), &[0; 15], &counts, times, &kinds, b"ABC\0"].concat()
    };
    [part(0, &[]), part(1, &[&change_s.to_be_bytes()[..], &[1]].concat()), b"\n\n".to_vec()].concat()
}

#[test]
fn the_version_is_shown_and_standard_output_stays_one_line() {
    let bundled = ZoneDataVersion::BUNDLED.to_string();
    let run = |args: &[&str]| Command::new(env!("CARGO_BIN_EXE_chrono-flow")).args(args).output().unwrap();
    let said = run(&["--version"]);
    assert_eq!(String::from_utf8_lossy(&said.stdout), concat!("chrono-flow ", env!("CARGO_PKG_VERSION"), "\n"));
    assert_eq!(String::from_utf8_lossy(&said.stderr), format!("time zone data {bundled}\n"));

    let place = Place::new();
    let server = place.start();
    let api = server.api();
    assert_eq!(api.get("/cluster").expect(200)["members"][0]["time_zone_data"], bundled);
    assert!(api.get("/metrics").text.contains(&format!("chrono_flow_build_info{{time_zone_data=\"{bundled}\",version=")));
    assert!(api.get("/ui/cluster").text.contains(&format!(">{bundled}<")));
    let status = run(&["--server", &format!("http://{}", server.address()), "cluster", "status"]);
    assert!(String::from_utf8_lossy(&status.stdout).split_whitespace().any(|word| word == bundled), "{status:?}");
}

#[test]
fn newer_data_of_the_system_names_the_jobs_that_it_would_move_and_moves_none() {
    let place = Place::new();
    let (dir, change_s) = (place.path("zoneinfo"), (now_ms() / 1_000 / DAY_S + 30) * DAY_S);
    fs::create_dir_all(dir.join("Asia")).unwrap();
    fs::write(dir.join("Asia/Tokyo"), zone_file(9, change_s)).unwrap();
    fs::write(dir.join("Asia/Dubai"), zone_file(4, change_s + 100 * DAY_S)).unwrap();
    fs::write(dir.join("Asia/Seoul"), "damaged").unwrap();
    let server = place.start_with(&[], &[("TZDIR", dir.to_str().unwrap())]);
    let api = server.api();
    for (name, zone, schedule) in [
        ("noon", "Asia/Tokyo", "0 12 * * *"),
        ("hourly", "Asia/Tokyo", "0 * * * *"),
        ("elapsed", "Asia/Tokyo", "@every 24h"),
        ("much later", "Asia/Dubai", "0 12 * * *"),
        ("damaged", "Asia/Seoul", "0 12 * * *"),
        ("missing", "Europe/Berlin", "0 12 * * *"),
    ] {
        api.create(json!({"name": name, "time_zone": zone, "schedule": schedule, "command": "true"}));
    }
    let noon = |name: &str, field: &str, value: Value| {
        api.create(json!({"name": name, "time_zone": "Asia/Tokyo", "schedule": "0 12 * * *", "command": "true", field: value}))
    };
    noon("paused", "is_enabled", json!(false));
    noon("ends before", "ends_at", json!(instant(change_s * 1_000)));
    let after = noon("starts after", "starts_at", json!(instant(change_s * 1_000)));

    fs::write(dir.join("tzdata.zi"), "# version 2999a\n# more\n").unwrap();
    let warning = || {
        let troubles = api.get("/cluster").expect(200)["troubles"].take();
        troubles.as_array().unwrap().iter().find(|trouble| trouble["code"] == "time_zones_outdated").cloned()
    };
    let trouble = eventually("it warns", warning);
    assert!(trouble["summary"].as_str().unwrap().starts_with("The rules for Asia/Tokyo have changed: the system has 2999a"), "{trouble}");
    let first = chrono_flow_model::UnixMs((change_s + 2 * 3_600) * 1_000);
    assert!(trouble["impact"].as_str().unwrap().ends_with(&format!("{first}: noon, starts after.")), "{trouble}");
    assert_eq!(api.get("/readyz").status, 200);
    let next = api.get(&format!("/jobs/{}", after["id"])).expect(200)["next_fire_at"].take();
    assert_eq!(parse_ms(next.as_str().unwrap()), (change_s + 3 * 3_600) * 1_000, "the bundled data decides");

    fs::remove_file(dir.join("tzdata.zi")).unwrap();
    fs::write(dir.join("+VERSION"), "2020a\n").unwrap();
    eventually("older data is no reason to warn", || warning().is_none().then_some(()));
}
