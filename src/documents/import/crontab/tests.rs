//! Tests of whole crontabs.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use crate::import::carried::{Import, Source};
use chrono_flow_model::UnixMs;
use chrono_flow_model::input::encoding::{self, Text};
use chrono_flow_model::schedule::Schedule;

use super::{is_read, read};

fn import_as(path: &str, text: impl AsRef<[u8]>, has_users: Option<bool>) -> Import {
    let (mut import, text) = (Import::default(), encoding::document(text.as_ref()).unwrap());
    read(&Source { path: path.into(), full_path: path.into(), text }, has_users, "Europe/Berlin", &mut import);
    import
}

fn import(path: &str, text: impl AsRef<[u8]>) -> Import {
    import_as(path, text, None)
}

/// The fields of the only job.
fn job(path: &str, text: &str) -> Value {
    let import = import(path, text);
    assert_eq!((import.jobs.len(), import.lost.len()), (1, 0), "{:?}", import.lost);
    Value::Object(import.jobs[0].fields.clone())
}

#[test]
fn unescaped_percent_signs_start_lines_of_input() {
    let of = |command: &str| {
        let job = job("f", &format!("HOME=/\n* * * * * {command}\n"));
        (job["command"].as_str().unwrap().to_owned(), job["stdin"].as_str().map(str::to_owned))
    };
    assert_eq!(of("date +\\%F"), ("date +%F".into(), None));
    assert_eq!(of("mail -s hi a%Hello,%%bye 5\\% \\x"), ("mail -s hi a".into(), Some("Hello,\n\nbye 5% \\x\n".into())));
    assert_eq!(of("cat%a%"), ("cat".into(), Some("a\n".into())));
    assert_eq!(of("cat%"), ("cat".into(), None));
    assert_eq!(of(r"sed 's/\\./x/; s/\d//'"), (r"sed 's/\./x/; s/\d//'".into(), None), "cron takes one of two backslashes");
}

#[test]
fn variables_apply_to_the_lines_below_them() {
    let text = "0 1 * * * first\nPATH = \"/opt/bin:/bin\"\nSHELL=/bin/bash\nHOME=/srv\n'A B' = ' x '\nEMPTY=\"\"\n0 2 * * * second\nA=1 \n0 3 * * * X=1 third\n";
    let import = import("f", text);
    let fields = |index: usize| Value::Object(import.jobs[index].fields.clone());
    let common = json!({"catch_up": "none", "time_zone": "Europe/Berlin"});
    let with = |more: Value| {
        let mut all = common.clone();
        all.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        all
    };
    assert_eq!(fields(0), with(json!({"schedule": "0 1 * * *", "command": "cd; first"})));
    let env = json!({"PATH": "/opt/bin:/bin", "HOME": "/srv", "A B": " x ", "EMPTY": ""});
    let second = json!({"schedule": "0 2 * * *", "command": "second", "shell": "/bin/bash", "working_dir": "/srv", "env": env});
    assert_eq!(fields(1), with(second));
    assert_eq!((&fields(2)["command"], &fields(2)["env"]["A"]), (&json!("X=1 third"), &json!("1")));
}

#[test]
fn mail_and_reboots_are_reported() {
    let import = import("f", "MAILTO=root\n@reboot start\n@daily run\nMAILTO=\"\"\n");
    let lost: Vec<String> = import.lost.iter().map(|(place, what)| format!("{place}: {what}")).collect();
    assert_eq!((lost.len(), import.jobs.len()), (2, 1));
    assert!(
        lost[0].starts_with("f:1: MAILTO=root: Chrono-Flow doesn't mail the output") && lost[1].starts_with("f:2: @reboot: "),
        "{lost:?}"
    );
    assert_eq!(import.jobs[0].fields.get("env"), None);
}

#[test]
fn system_files_have_a_column_with_the_user() {
    let entry = job("/etc/cron.d/php", "09,39 *     * * *     root   [ -x /usr/lib/php/sessionclean ] && /usr/lib/php/sessionclean\n");
    assert_eq!((&entry["user"], &entry["schedule"]), (&json!("root"), &json!("09,39 * * * *")));
    assert_eq!(entry["command"], "cd; [ -x /usr/lib/php/sessionclean ] && /usr/lib/php/sessionclean");
    assert_eq!(job("/var/spool/cron/crontabs/www-data", "@daily x\n")["user"], "www-data");
    assert_eq!(import_as("copy", "@daily root x", Some(true)).jobs[0].fields["user"], "root");
    assert!(is_read("e2scrub_all") && !is_read("php.dpkg-old") && !is_read(".placeholder") && !is_read("x~"));
}

#[test]
fn fields_keep_their_cron_meaning() {
    let schedule = |fields: &str| {
        let import = import("f", format!("{fields} x\n"));
        import.jobs.first().map(|job| job.fields["schedule"].as_str().unwrap().to_owned()).ok_or_else(|| import.failed[0].1.clone())
    };
    for (fields, here) in [
        ("0 0 13 * fri", "0 0 13 * fri"),
        ("0 0 */2 * 7", "0 0 */2 * 7"),
        ("*/90 5-8/40 * jan-mar *", "*/60 5-8/24 * jan-mar *"),
        ("0~30 ~ * * *", "H(0-30) H(0-23) * * *"),
    ] {
        assert_eq!(schedule(fields).as_deref(), Ok(here));
    }
    for refused in [
        "5/20 * * * *",
        "60 * * * *",
        "* * 0 * *",
        "* * * 13 *",
        "* * * * 8",
        "0 22-2 * * *",
        "0 0 * * fri-mon",
        "*/0 * * * *",
        "0 0 * * monday",
        "? * * * *",
        "0 0 L * *",
        "0 0 * *",
    ] {
        assert!(schedule(refused).is_err(), "{refused}");
    }
}

#[test]
fn a_background_command_is_imported_as_a_normal_one() {
    let entry = job("f", "0 0 * * * [ -d /run/systemd/system ] || /usr/share/atop/atop.daily&\n");
    assert_eq!(entry["command"], "cd; [ -d /run/systemd/system ] || /usr/share/atop/atop.daily");
}

#[test]
fn a_command_that_begins_with_a_user_suggests_the_flag() {
    let guessed = import("mine", "@daily root x");
    assert_eq!(guessed.jobs[0].fields["command"], "cd; root x");
    assert!(guessed.lost[0].1.contains("`--system`") && guessed.jobs[0].notes[1].contains("`--system`"));
    assert!(import_as("mine", "@daily root x", Some(false)).lost.is_empty());
}

#[test]
fn an_unescaped_percent_sign_gets_a_comment() {
    assert!(import("f", "@daily date +%F").jobs[0].notes[0].contains("`%` ends the command"));
    assert!(import("f", r"@daily cd / && date +\%F").jobs[0].notes.is_empty());
}

#[test]
fn commands_start_in_the_home_folder_unless_they_choose_one() {
    let start = |text: &str| json!([job("f", text)["command"], job("f", text)["working_dir"]]);
    assert_eq!(start("@daily cd app && ./a"), json!(["cd; cd app && ./a", null]));
    assert_eq!(start("@daily cd /app && ./a"), json!(["cd /app && ./a", null]));
    assert_eq!(start("HOME=/srv\n@daily ./a"), json!(["./a", "/srv"]));
    assert_eq!(start("SHELL=/usr/bin/python3\n@daily print(1)"), json!(["print(1)", null]));
    assert!(import("f", "HOME=~/a\n@daily ./a").failed[0].1.contains("HOME of line 1: it is not an absolute path"));
    assert_eq!(job("f", "@daily flock /a -c b")["env"], json!({"SHELL": "/bin/sh"}));
}

#[test]
fn lines_of_other_crons_are_refused_with_the_cause() {
    for (line, cause) in [
        ("*/10 * * * * * echo six", "`chrono-flow schedule next '*/10 * * * * *'`"),
        ("0 0 4 * * ? echo", "sixth field"),
        ("0 0 12 ? * MON-FRI echo", "sixth field"),
        ("0 0 6 * * mon echo", "sixth field"),
        ("0 6 * * * 2027 echo", "sixth field"),
        ("@monthly 15 cron.monthly a", "anacron"),
        ("@every 5m a", "`@every` is not valid"),
        ("@daily -x a", "`-x`"),
        ("@daily # a", "no command"),
        ("CRON_TZ=Asia/Tokyo 0 6 * * * a", "line of its own"),
        ("@daily a \\\n  B=1 \\\n  c", "backslash"),
        ("export A=1", "NAME=value"),
    ] {
        let import = import("f", format!("{line}\n@daily good\n"));
        assert_eq!((import.failed.len(), import.jobs.len(), import.jobs[0].fields.get("env")), (1, 1, None), "{line}");
        assert!(import.failed[0].0 == "f:1" && import.failed[0].1.contains(cause), "{:?}", import.failed);
    }
    assert_eq!(job("/etc/cron.d/a", "0 0 * * * sun a\n")["user"], "sun");
    assert!(import("/etc/cron.d/a", "@daily /bin/a b\n").failed[0].1.contains("not the name of a user"));
    assert!(import("/etc/cron.d/a", "@daily root a").lost[0].1.contains("no line end"));
}

#[test]
fn options_of_other_crons_leave_the_command() {
    let import = import("/etc/cron.d/a", "-0 6 * * * root -n -s a -n\n");
    let job = &import.jobs[0];
    assert_eq!((&job.fields["command"], &job.fields["overlap"], job.notes.len()), (&json!("cd; a -n"), &json!("skip"), 3));
}

#[test]
fn latin_1_fails_only_the_jobs_that_it_would_change() {
    let text = b"# f\xfcr a\nMAILFROM=\xfc\n@daily a # \xfc\n@daily b \xfc\nA=\xfc\n@daily c\nA=1\n# f\xfcr d\n@daily d\n";
    let import = import("f", text);
    assert_eq!(import.jobs.iter().map(|job| job.name.as_str()).collect::<Vec<_>>(), ["a", "d"]);
    assert_eq!(import.jobs[1].fields["description"], "für d");
    let of_variable = format!("the job has the variable A of line 5: {}", Text::GUESSED);
    assert_eq!(import.failed, [("f:4".to_owned(), Text::GUESSED.to_owned()), ("f:6".to_owned(), of_variable)]);
}

#[test]
fn the_comments_directly_above_a_job_describe_it() {
    for (comments, description) in [
        ("# Saves the shop.\n#\n#   - every night\n", json!("Saves the shop.\n- every night")),
        ("#########\n# --- Backups ---\n#########\n", json!("Backups")),
        ("# Far away\n\n", json!(null)),
        ("# The path\nA=1\n", json!(null)),
        ("# The old one\n#0 5 * * 1 old\n", json!(null)),
        ("# Old\n# @daily old\n# New\n", json!("New")),
        ("#MAILTO=me\n", json!(null)),
        ("# Any text\n# m h  dom mon dow   command\n", json!(null)),
        ("# |  .---- hour (0 - 23)\n# |  |\n# *  *  *  *  * user-name command to be executed\n", json!(null)),
    ] {
        assert_eq!(job("f", &format!("{comments}@daily a\n"))["description"], description, "{comments}");
    }
    assert_eq!(job("f", "@daily a '# b' # Sends the report")["description"], "Sends the report");
}

#[test]
fn too_many_variables_are_refused_once() {
    let variables: String = (0..20_000).map(|number| format!("K{number}=v\n")).collect();
    let import = import("f", variables + &"@daily a\n".repeat(100));
    assert_eq!((import.jobs.len(), import.failed.len()), (0, 1));
    assert!(import.failed[0].1.contains("more than 65536 bytes"), "{:?}", import.failed);
}

/// A field, and its values by the rules of crontab(5).
fn field(first: u32, last: u32, names: &'static str) -> impl Strategy<Value = (String, Vec<u32>)> {
    let item = (0..5, first..=last, first..=last, 1..last + 9, any::<bool>()).prop_map(move |(kind, a, b, step, is_named)| {
        let shown = |value: u32| {
            names.split_whitespace().nth((value - first) as usize).filter(|_| is_named).map_or(value.to_string(), String::from)
        };
        let (low, high) = (a.min(b), a.max(b));
        let (text, from, to, step) = match kind {
            0 => ("*".to_owned(), first, last, 1),
            1 => (format!("*/{step}"), first, last, step),
            2 => (shown(a), a, a, 1),
            3 => (format!("{}-{}", shown(low), shown(high)), low, high, 1),
            _ => (format!("{}-{}/{step}", shown(low), shown(high)), low, high, step),
        };
        (text, (from..=to).step_by(step as usize).collect::<Vec<_>>())
    });
    prop::collection::vec(item, 1..3).prop_map(|items| {
        let (texts, values): (Vec<_>, Vec<_>) = items.into_iter().unzip();
        (texts.join(","), values.concat())
    })
}

const LINE: &str = "(@daily |@reboot |-?([*0-9,/~-]{1,3} ){4,6}|# ?|[A-C'\"]{1,3} ?=|)[ -~é\t]{0,12}";

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn schedules_run_when_the_rules_of_cron_say(
        minute in field(0, 59, ""), hour in field(0, 23, ""), day in field(1, 31, ""),
        month in field(1, 12, "jan Feb MAR apr may jun jul aug sep oct nov dec"), weekday in field(0, 7, "sun Mon TUE wed thu fri sat"),
    ) {
        let text = [&minute, &hour, &day, &month, &weekday].map(|field| field.0.as_str()).join(" ");
        let schedule = Schedule::parse(job("f", &format!("{text} a"))["schedule"].as_str().unwrap(), Some("UTC"), 0, UnixMs(0));
        let times: Vec<i64> = (0..1_440).filter(|at| hour.1.contains(&(at / 60)) && minute.1.contains(&(at % 60))).map(i64::from).collect();
        for date in jiff::civil::date(2028, 1, 1).series(jiff::Span::new().days(1)).take(366) {
            let by_day = day.1.contains(&(date.day() as u32));
            let by_weekday = weekday.1.iter().any(|value| value % 7 == date.weekday().to_sunday_zero_offset() as u32);
            let is_day = if day.0.starts_with('*') || weekday.0.starts_with('*') { by_day && by_weekday } else { by_day || by_weekday };
            let start = UnixMs(date.in_tz("UTC").unwrap().timestamp().as_millisecond());
            let due = (is_day && month.1.contains(&(date.month() as u32))).then(|| start + times[0] * 60_000);
            let next = schedule.as_ref().ok().and_then(|schedule| schedule.next_after(start - 1));
            prop_assert_eq!(next.filter(|next| *next < start + 86_400_000), due, "{}", text);
            if let (Ok(schedule), Some(_)) = (&schedule, due) {
                prop_assert_eq!(schedule.count_between(start - 1, start + 86_399_999), times.len() as u64, "{}", text);
            }
        }
    }

    #[test]
    fn every_line_is_converted_or_reported_however_the_file_is_saved(lines in prop::collection::vec(LINE, 1..8)) {
        let text = format!("{}\n\n@daily last\n", lines.join("\n\n"));
        let result = |text: &str| {
            let import = import("f", text);
            (import.jobs.into_iter().map(|job| (job.source, job.name, job.fields)).collect::<Vec<_>>(), import.lost, import.failed)
        };
        let (jobs, lost, failed) = result(&text);
        let env = jobs.last().unwrap().2.get("env").and_then(Value::as_object);
        for (line, place) in lines.iter().zip((1..).step_by(2).map(|number| format!("f:{number}"))) {
            let is_named = jobs.iter().map(|job| &job.0).chain(lost.iter().chain(&failed).map(|(place, _)| place)).any(|at| *at == place);
            let is_variable = env.is_some_and(|env| env.keys().any(|name| line.contains(name.as_str()) && line.contains('=')));
            prop_assert!(is_named || is_variable || line.trim().is_empty() || line.trim().starts_with('#'), "{}", line);
        }
        prop_assert_eq!(result(&format!("\u{feff}{}", text.replace('\n', "\r\n"))), (jobs, lost, failed));
    }
}
