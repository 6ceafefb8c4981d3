//! Imports from systemd: the files on the disk, and the meaning of random calendar expressions.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::Schedule;
use jiff::Timestamp;
use jiff::civil::{Date, date};
use serde_json::{Value, json};

use crate::cron::Dice;
use crate::server::Place;
use crate::shell::Shell;

const WEEKDAYS: [&str; 7] = ["Mon", "tue", "Wednesday", "THU", "Fri", "Sat", "Sun"];
const FIRST_DAY: Date = date(2028, 1, 1);
const DAY_MS: i64 = 86_400_000;

#[test]
fn the_files_beside_a_timer_are_decoded_and_an_unreadable_one_fails_its_job() {
    let place = Place::new();
    let files: [(&str, &[u8]); 8] = [
        ("good.timer", b"\xef\xbb\xbf[Timer]\r\nOnCalendar=06:00\r\n"),
        ("good.timer.d/later.conf", b"# ge\xe4ndert\n[Timer]\nOnCalendar=\nOnCalendar=Sat 22:00\n"),
        ("good.timer.d/later.conf.bak", b"[Timer]\nOnCalendar=daily\n"),
        ("good.service", b"# gr\xfc\xdfe\n[Service]\nExecStart=a\n"),
        ("bad.timer", b"[Timer]\nOnCalendar=daily\n"),
        ("bad.service", b"[Service]\nExecStart=a\n"),
        ("bad.service.d/folder.conf/a", b""),
        ("other.service", b"[Service]\nExecStart=a\n"),
    ];
    for (name, bytes) in files {
        let path = place.path("units").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
    let left = Shell::at("http://127.0.0.1:1").run(&["import", "systemd", &place.path("units").display().to_string()]);
    assert!(left.code == 1 && left.out.contains("schedule: 0 22 * * SAT\n"), "{}{}", left.out, left.err);
    for part in
        ["bad.timer: can't read", "folder.conf", "other.service: skipped", "later.conf.bak: skipped", "Not converted: 1. Warnings: 2."]
    {
        assert!(left.err.contains(part), "{part}\n{}", left.err);
    }
}

/// A random expression, and its values by the rules of systemd.time(7).
struct Calendar {
    text: String,
    /// Monday is 0.
    weekdays: Vec<u32>,
    months: Vec<u32>,
    days: Vec<u32>,
    is_from_end: bool,
    /// The seconds since midnight, in order.
    times: Vec<u32>,
}

fn component(dice: &mut Dice, first: u32, last: u32, is_from_end: bool) -> (String, Vec<u32>) {
    let (mut texts, mut values) = (Vec::new(), Vec::new());
    for _ in 0..dice.between(1, 2) {
        let from = dice.between(first, last - 1);
        let (to, step) = (dice.between(from + 1, last), dice.between(1, last - from));
        let (text, more): (String, Vec<u32>) = match dice.between(0, 4) {
            0 => (format!("{from:02}..{to}"), (from..=to).collect()),
            1 => (format!("{from}..{to}/{step}"), (from..=to).step_by(step as usize).collect()),
            2 if is_from_end => (format!("{to}/{}", to - from), (1..=to).rev().step_by((to - from) as usize).collect()),
            2 => (format!("{from}/{step}"), (from..=last).step_by(step as usize).collect()),
            _ => (to.to_string(), vec![to]),
        };
        texts.push(text);
        values.extend(more);
    }
    values.sort_unstable();
    values.dedup();
    (texts.join(","), values)
}

impl Calendar {
    fn random(dice: &mut Dice) -> Calendar {
        let (from, other) = (dice.between(0, 6), dice.between(0, 6));
        let (to, name) = (dice.between(from, 6), |day: u32| WEEKDAYS[day as usize]);
        let (weekday, weekdays) = match dice.between(0, 3) {
            0 => (format!("{}..{},{} ", name(from), name(to), name(other)), (from..=to).chain([other]).collect()),
            1 => (format!("{} ", name(other)), vec![other]),
            _ => (String::new(), (0..7).collect()),
        };
        let (month, months) = if dice.between(0, 1) == 0 { ("*".to_owned(), (1..=12).collect()) } else { component(dice, 1, 12, false) };
        let (is_from_end, week) = (dice.between(0, 3) == 0, 7 * dice.between(0, 3));
        let (day, days) = match dice.between(0, 4) {
            0 => ("*".to_owned(), (1..=31).collect()),
            1 if is_from_end => ("07/1".to_owned(), (1..=7).collect()),
            1 => (format!("{}..{}", week + 1, week + 7), (week + 1..=week + 7).collect()),
            // In a list, systemd 252 refuses the 26th to the 28th day from the end.
            _ => component(dice, 1, if is_from_end { 25 } else { 31 }, is_from_end),
        };
        // Mostly once a day, so that a few fires reach over many days.
        let varied = dice.between(0, 5);
        let [hour, minute, second] = [(0, 23), (1, 59), (2, 59)].map(|(index, last)| {
            let value = dice.between(0, last);
            if index == varied { component(dice, 0, last, false) } else { (format!("{value:02}"), vec![value]) }
        });
        let minutes = hour.1.iter().flat_map(|hour| minute.1.iter().map(move |minute| hour * 60 + minute));
        let times = minutes.flat_map(|minute| second.1.iter().map(move |second| minute * 60 + second)).collect();
        let text = format!("{weekday}*-{month}{}{day} {}:{}:{}", if is_from_end { '~' } else { '-' }, hour.0, minute.0, second.0);
        Calendar { text, weekdays, months, days, is_from_end, times }
    }

    fn fires(&self) -> impl Iterator<Item = UnixMs> {
        let is_due = |date: &Date| {
            let day = if self.is_from_end { date.days_in_month() - date.day() + 1 } else { date.day() };
            let parts = [(&self.weekdays, date.weekday().to_monday_zero_offset()), (&self.months, date.month()), (&self.days, day)];
            parts.iter().all(|(values, value)| values.contains(&(*value as u32)))
        };
        let dates = FIRST_DAY.series(jiff::Span::new().days(1)).take(366).filter(is_due);
        dates.flat_map(|date| self.times.iter().map(move |second| start_of(date) + i64::from(*second) * 1_000))
    }
}

fn start_of(date: Date) -> UnixMs {
    UnixMs(date.in_tz("UTC").unwrap().timestamp().as_millisecond())
}

/// The jobs of each timer. A text has the values of its `OnCalendar`, one on each line.
fn import(texts: &[&str]) -> Vec<Vec<Value>> {
    let unit =
        |(number, text)| format!("# /t{number}.timer\n[Timer]\nOnCalendar={text}\n# /t{number}.service\n[Service]\nExecStart=a {number}\n");
    let units: String = texts.iter().map(|text| text.replace('\n', "\nOnCalendar=")).enumerate().map(unit).collect();
    let left = Shell::at("http://127.0.0.1:1").run_with_input(&["import", "systemd", "--time-zone", "UTC"], &units);
    let mut jobs = vec![Vec::new(); texts.len()];
    for document in left.out.split("---\n") {
        let job: Value = serde_saphyr::from_str(document).unwrap_or_default();
        if let Some(name) = job["name"].as_str() {
            jobs[name[1..].split('-').next().unwrap().parse::<usize>().unwrap()].push(job);
        }
    }
    jobs
}

/// The first times in the year of `FIRST_DAY` at which the jobs run their program.
fn fires(jobs: &[Value], count: usize) -> Vec<UnixMs> {
    let (start, mut all) = (start_of(FIRST_DAY), Vec::new());
    for job in jobs {
        let schedule = Schedule::parse(job["schedule"].as_str().unwrap(), job["time_zone"].as_str(), 0, UnixMs(0)).unwrap();
        let checked = job["command"].as_str().map(|command| command.split(['[', ']']).nth(1).unwrap());
        // 1 January 1970 was a Thursday.
        let passes = |fire: &UnixMs| checked.is_none_or(|weekdays| weekdays.contains(&((fire.0 / DAY_MS + 4) % 7).to_string()));
        let fires = std::iter::successors(schedule.next_after(start - 1), |fire| schedule.next_after(*fire));
        all.extend(fires.take_while(|fire| *fire < start + 366 * DAY_MS).filter(passes).take(count));
    }
    all.sort();
    all.truncate(count);
    all
}

#[test]
fn imported_timers_are_due_when_the_rules_of_systemd_say() {
    let mut dice = Dice(1);
    let calendars: Vec<Calendar> = (0..100).map(|_| Calendar::random(&mut dice)).collect();
    let all = import(&calendars.iter().map(|calendar| calendar.text.as_str()).collect::<Vec<_>>());
    for (calendar, jobs) in calendars.iter().zip(all) {
        assert_eq!(fires(&jobs, 100), calendar.fires().take(100).collect::<Vec<_>>(), "{}\n{}", calendar.text, json!(jobs));
    }
}

#[test]
fn the_lines_of_a_timer_become_one_job_for_each_zone() {
    let cases: [(&str, &[&str]); 5] = [
        ("Mon..Fri 08:00\nSat 10:30\nMon..Fri 8:0", &["0 8 * * MON-FRI; 30 10 * * SAT"]),
        ("hourly\n\n06:00\n*-*~1,2", &["0 6 * * *; 0 0 L * *; 0 0 L-1 * *"]),
        ("01:00\n02:00 Asia/Tokyo\n03:00 UTC\n04:00 Asia/Tokyo", &["0 1 * * *; 0 3 * * *", "0 2 * * *; 0 4 * * *"]),
        ("01:00\n2090-*-* 02:00\nMon *-*-2..8", &["0 1 * * *", "0 2 * * *", "0 0 2-8 * *"]),
        ("01:00\n02-30\n02:00", &["0 1 * * *; 0 2 * * *"]),
    ];
    for ((text, schedules), jobs) in cases.iter().zip(import(&cases.map(|(text, _)| text))) {
        assert_eq!(jobs.iter().map(|job| job["schedule"].as_str().unwrap()).collect::<Vec<_>>(), *schedules, "{text}");
    }
    let long: Vec<String> = (0..120).map(|number| format!("12-24 {}:{}", number / 60, number % 60)).collect();
    let jobs = import(&[&long.join("\n")]).remove(0);
    assert_eq!((jobs.len(), fires(&jobs, 200).len()), (2, 120), "a schedule has at most 1,024 bytes");
}

/// The first fires in the year of `FIRST_DAY`. None if systemd refuses the expression.
fn fires_in_systemd(text: &str, count: usize) -> Option<Vec<UnixMs>> {
    let start = start_of(FIRST_DAY);
    let arguments = ["calendar", &format!("--iterations={count}"), &format!("--base-time=@{}", start.0 / 1_000 - 1), text];
    let output = Command::new("systemd-analyze").args(arguments).env("TZ", "UTC").output().expect("install the package `systemd`");
    let fire = |line: &str| {
        let (_, time) = line.strip_suffix(" UTC").filter(|line| line.contains("elapse:") || line.contains("Iter"))?.split_once(": ")?;
        Some(UnixMs(format!("{}Z", &time[4..]).parse::<Timestamp>().unwrap().as_millisecond()))
    };
    let text = String::from_utf8(output.stdout).unwrap();
    output.status.success().then(|| text.lines().filter_map(fire).filter(|fire| *fire < start + 366 * DAY_MS).collect())
}

#[test]
#[ignore = "needs systemd-analyze"]
fn imported_timers_are_due_when_systemd_says() {
    let words = "minutely|hourly|Daily|weekly|monthly|quarterly|semi-annually|bi-annually|yearly|daily utc|03:00 Asia/Tokyo|Mon,Tue, 1:2|Mon-Wed|\
                 12-24|*-*~*|1..3/5:00|12:00:00.000|Fri *-*~07/1|Mon *-*-2..8|Sat *-*-29..31";
    let refused = "*:*/5|Fri..Mon|*:0/60|*:50/10|*-*~29|*-*~3/3|7..3:00|*-*-1,*|24:00|12|Mon, Tue 1:2|1:2 3:4|1:2 Mars/Olympus|*-0-1|Monk";
    let mut dice = Dice(2);
    // Against its manual, systemd 252 misses fires of these: after a step beyond the end of a field, it skips the field's first value.
    let is_miscounted = |text: &str| text.contains("*-*-16/14,10 ") || text.contains(" 21,3/16:");
    let random: Vec<String> = (0..200).map(|_| Calendar::random(&mut dice).text).filter(|text| !is_miscounted(text)).collect();
    let texts: Vec<&str> = words.split('|').chain(refused.split('|')).chain(random.iter().map(String::as_str)).collect();
    let mut exact = Vec::new();
    for (text, jobs) in texts.iter().zip(import(&texts)) {
        let expected = fires_in_systemd(text, 30);
        assert_eq!(expected.is_none(), refused.split('|').any(|bad| bad == *text), "{text}");
        let expected = expected.unwrap_or_default();
        assert_eq!(fires(&jobs, 30), expected, "{text}\n{}", json!(jobs));
        if jobs.iter().all(|job| job["command"].is_null()) {
            exact.push((*text, expected));
        }
    }
    let timers: Vec<String> = exact.chunks(3).map(|lines| lines.iter().map(|(text, _)| *text).collect::<Vec<_>>().join("\n")).collect();
    for (lines, jobs) in exact.chunks(3).zip(import(&timers.iter().map(String::as_str).collect::<Vec<_>>())) {
        let expected: BTreeSet<UnixMs> = lines.iter().flat_map(|(_, fires)| fires).copied().collect();
        assert_eq!(fires(&jobs, 30), expected.into_iter().take(30).collect::<Vec<_>>(), "{}", json!(jobs));
    }
}
