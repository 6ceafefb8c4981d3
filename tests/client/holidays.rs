//! `calendar import`

use std::collections::BTreeMap;

use jiff::ToSpan;
use jiff::civil::date;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use serde_json::{Value, json};

use crate::flows::has;
use crate::server::Place;
use crate::shell::Shell;

/// The calendar, or null after an error, and the messages.
fn import(shell: &Shell, bytes: impl AsRef<[u8]>, flags: &str) -> (Value, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let args = ["-ojson", "calendar", "import", "c", file.path().to_str().unwrap()];
    let left = shell.run(&args.into_iter().chain(flags.split_whitespace()).collect::<Vec<_>>());
    assert_eq!(left.code, i32::from(left.out.is_empty()), "{}", left.err);
    (serde_json::from_str(&left.out).unwrap_or_default(), left.err)
}

/// Each event begins with its name. `|` ends a line.
fn ics(head: &str, events: &[impl AsRef<str>]) -> String {
    let events: String = events.iter().map(|event| format!("BEGIN:VEVENT|SUMMARY:{}|END:VEVENT|", event.as_ref())).collect();
    format!("BEGIN:VCALENDAR|{head}{events}END:VCALENDAR|").replace('|', "\r\n")
}

const WINDOWS_ZONE: &str = "BEGIN:VTIMEZONE|TZID:Romance Standard Time|\
    BEGIN:STANDARD|DTSTART:16011028T030000|RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10|TZOFFSETFROM:+0200|TZOFFSETTO:+0100|END:STANDARD|\
    BEGIN:DAYLIGHT|DTSTART:16010325T020000|RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3|TZOFFSETFROM:+0100|TZOFFSETTO:+0200|END:DAYLIGHT|\
    END:VTIMEZONE|";

#[test]
fn events_become_days_and_windows_and_the_others_are_named() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let events = [
        r"a\, b|DTSTART;VALUE=DATE:20270101|DTEND;VALUE=DATE:20270101|BEGIN:VALARM|SUMMARY:alarm|END:VALARM",
        "outlook|DTSTART@20270328T000000|DTEND@20270329T000000|RRULE:FREQ=DAILY;UNTIL=20270329T220000Z|EXDATE:20270328T220000Z",
        "in UTC|DTSTART:20270430T220000Z|DTEND:20270501T220000Z",
        "thanks|UID:t|DTSTART:20271125|RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=4TH|RDATE:20270601",
        "moved|UID:t|RECURRENCE-ID:20281123|DTSTART:20281124",
        "off|UID:t|RECURRENCE-ID:20291122|DTSTART:20291122|STATUS:CANCELLED",
        r"Muttertag|DTSTART:20270509|DESCRIPTION:Gedenktag\nAusblenden: Google Kalender > Feiertage",
        "deleted|UID:d|RECURRENCE-ID:20270801|DTSTART:20270802",
        "series|UID:d|SEQUENCE:1|DTSTART:20270801|EXDATE:20270801",
        "春节（班）|DTSTART:20270220",
        "patch|DTSTART@20270703T220000|DURATION:PT4H",
    ];
    let file = ics(&format!("X-WR-TIMEZONE:Europe/Paris|{WINDOWS_ZONE}"), &events).replace('@', ";TZID=\"Romance Standard Time\":");
    let read = |flags: &str| import(&shell, &file, &format!("--dry-run --from 2027-01-01 --valid-until 2030-12-31 {flags}"));
    let (calendar, notes) = read("");
    let closed = json!({
        "2027-01-01": "a, b", "2027-03-28": "outlook", "2027-03-30": "outlook", "2027-05-01": "in UTC", "2027-06-01": "thanks",
        "2027-11-25": "thanks", "2028-11-24": "moved", "2030-11-28": "thanks",
    });
    assert_eq!([&calendar["closed"], &calendar["open"], &calendar["windows"]], [&closed, &json!(["2027-02-20"]), &json!([])], "{notes}");
    has(&notes, &["cancelled: `off`", "`Muttertag`", "working days: `春节（班）`", "imports them: `patch`", "only until 2030-12-31"]);
    let window = json!([{"from": "2027-07-03T20:00:00Z", "until": "2027-07-04T00:00:00Z", "reason": "patch"}]);
    assert_eq!(read("--windows --only patch").0["windows"], window);
    assert_eq!(read("--only mutter --as closed").0["closed"], json!({"2027-05-09": "Muttertag"}));
    let (endless, _) = import(&shell, ics("", &["eve|DTSTART:19701231|RRULE:FREQ=YEARLY"]), "");
    let days: Vec<&String> = endless["closed"].as_object().unwrap().keys().collect();
    assert_eq!((days.len(), json!(days.last())), (7, endless["valid_until"].clone()));
}

#[test]
fn a_series_has_exactly_its_days() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let pacific = WINDOWS_ZONE.replace("+0200", "+1300").replace("+0100", "+1300");
    let until = "x|DTSTART:20270103|RRULE:FREQ=DAILY;UNTIL=20270103T110000Z";
    let moved = ["x|UID:a|DTSTART:20270103|RRULE:FREQ=DAILY;COUNT=2", "|UID:a|RECURRENCE-ID:20270104|DTSTART:20270106"];
    let (found, expected): (Vec<_>, Vec<_>) = [
        (ics(&pacific, &[until]), "", "03 04"),
        (ics("", &[until]), "--time-zone Pacific/Auckland", "03 04"),
        (ics("", &[until]), "--time-zone Pacific/Pago_Pago", "03"),
        (ics("", &moved), "--only x", "03 06"),
        (ics("", &["x|DTSTART:20270103|DTEND:20270104|RRULE:FREQ=WEEKLY;COUNT=2;BYHOUR=9"]), "", "03 10"),
        (ics("", &["x|DTSTART:20270103|RRULE:FREQ=WEEKLY;COUNT=2;BYDAY=FR"]), "", "03 08"),
    ]
    .into_iter()
    .map(|(file, flags, days)| {
        let (calendar, _) = import(&shell, file, &format!("--dry-run --from 2027-01-01 {flags}"));
        (Vec::from_iter(calendar["closed"].as_object().unwrap().keys().map(|date| &date[8..])).join(" "), days)
    })
    .unzip();
    assert_eq!(found, expected);
    has(&import(&shell, ics("", &[until]), "").1, &["error: ", "two days", "--time-zone"]);
    has(&import(&shell, ics("", &["x|DTSTART:20270106|DESCRIPTION:Public holiday in: Bavaria"]), "").1, &["some regions"]);
}

#[test]
fn a_file_that_is_partly_understood_is_refused_with_its_line() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let event = |more: &str| ics("", &[format!("x|DTSTART:20270101|{more}")]);
    for (file, said) in [
        ("Date\n25/12/2027\n\n03/04/2027", ":4: `03/04/2027` is ambiguous: it can be 3 April or 4 March"),
        ("Date;Name\n46746;Christmas", ":2: `46746` looks like the serial number"),
        ("2027-02-30\n2027-03-01", ":1: `2027-02-30` is not a day"),
        ("2O27-01-01\n2027-03-01", ":1: `2O27-01-01` is not a date"),
        ("2027-01-01\n#N/A", ":2: `#N/A` is not a date"),
        ("2027-12-24,2027-12-26", "has two dates"),
        ("2027-12-24 - 2027-12-26", "has two dates"),
        ("2027-12-24 12:00,half", "has a time of day"),
        ("2027-12-24,\"a\n2027-12-25,b\n", ":1: a quote is not closed"),
        ("2027-12-24,\"a\n2027-12-25,\"b\n", ":1: a quote is not closed"),
        ("Fr 01.01.2027;Neujahr\n26.03.2027;Karfreitag", ":1: `Fr 01.01.2027` is not a date"),
        ("Freitag, den 1. Januar 2027;Neujahr\n26.03.2027;Karfreitag", ":1: `Freitag, den 1. Januar 2027` is not a date"),
        ("13/4/2570,Songkran", ":1: 2570-04-13 is more than 150 years away"),
        ("Subject,Start Date,End Date,All day event\nx,12/25/2027,12/26/2027,True", "Export the calendar as .ics"),
        ("Objet,Début,Heure\nx,20/12/2027,9:00 AM", "export the calendar as .ics"),
        ("", "no days to import"),
        (&event("DTEND:20261231"), ":2: the event `x`: it ends before it starts"),
        (&event("RRULE:FREQ=YEARLY;BYEASTER=1"), "`BYEASTER=1`"),
        (&event("EXDATE:soon"), "`soon` in EXDATE"),
        (&event("DURATION:P9999D"), "more than 3000 dates"),
        (&event("").replace("END:VCALENDAR", ""), "cut off"),
    ] {
        has(&import(&shell, file, "--replace").1, &["error: ", said]);
    }
    assert_eq!(shell.json(&["calendar", "list"]), json!([]));
    assert_eq!(import(&shell, "4th July,2027-07-05", "--dry-run").0["closed"], json!({"2027-07-05": "4th July"}));
    assert_eq!(import(&shell, "03/04/2027", "--date-order mdy").0["closed"], json!({"2027-03-04": ""}));
}

#[test]
fn only_an_unmistakable_name_opens_a_day() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let names =
        ["Networking Day", "Christmas (observed next working day)", "Workday freeze", "x,Next working day", "不补班", "春节 2/20补班"];
    for file in names.iter().flat_map(|name| [format!("2027-03-13,{name}"), ics("", &[format!("{name}|DTSTART:20270313")])]) {
        let (calendar, notes) = import(&shell, &file, "--dry-run");
        assert!(calendar["open"] == json!([]) && calendar["closed"]["2027-03-13"].is_string(), "{file}: {calendar}");
        has(&notes, &["they mention work"]);
    }
    let timed = ics("", &["补班|DTSTART:20270313T020000Z|DURATION:PT4H", "DB|DTSTART:20270315T000000Z|DTEND:20270316T000000Z"]);
    let (it, _) = import(&shell, timed, "--dry-run --windows --from 2027-01-01");
    assert_eq!(json!([it["open"], it["closed"], it["windows"][0]["reason"], it["windows"][1]["reason"]]), json!([[], {}, "补班", "DB"]));
    let list = "2027-02-20,Spring (make-up working day)\n2027-02-21,春节补班";
    assert_eq!(import(&shell, list, "").0["open"], json!(["2027-02-20", "2027-02-21"]));
    assert_eq!(import(&shell, list, "--only spring --as closed").0["open"], json!(["2027-02-21"]));
}

#[test]
fn working_days_are_not_closed_in_silence() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let events = [
        "de|DTSTART:20270208|DESCRIPTION:Gedenktag\\nGoogle Kalender-Einstellungen\u{a0}> Feiertage",
        r"zh|DTSTART:20270312|DESCRIPTION:节假日\n请前往 Google 日历的“设置”> 中国节假日",
        r"eve|DTSTART:20271028|DESCRIPTION:Public holiday\nThis is a half-day holiday.",
        "kings|DTSTART:20270106|DESCRIPTION:Feiertag in Bayern",
    ];
    let (calendar, notes) = import(&shell, ics("", &events), "--dry-run");
    assert_eq!(calendar["closed"], json!({"2027-01-06": "kings", "2027-10-28": "eve"}));
    has(&notes, &["half days: `eve`", "regions: `kings`"]);
    let year: String = (0..365).map(|day| format!("{},{},\n", date(2027, 1, 1) + day.days(), if day == 0 { 2 } else { 0 })).collect();
    has(&import(&shell, &year, "").1, &["error: ", "nearly every day", "--only"]);
    assert_eq!(import(&shell, &year, "--dry-run --only ,2,").0["closed"], json!({"2027-01-01": ""}));
    assert_eq!(import(&shell, &year, "--dry-run --as closed").0["closed"].as_object().unwrap().len(), 365);
    for days in ["20270102,六,2,\n20270103,日,2,\n20270104,一,0,\n", "2027-01-02;Yes\n2027-01-03;Yes\n2027-01-04;No\n"] {
        has(&import(&shell, days, "").1, &["error: ", "nearly every day"]);
    }
    for days in ["2027-01-02\n2027-01-03\n2027-01-04\n", "2027-01-01,a,True\n2027-03-26,b,False\n2027-03-29,c,False\n"] {
        assert_eq!(import(&shell, days, "--dry-run").0["closed"].as_object().unwrap().len(), 3);
    }
}

#[test]
fn an_import_loses_nothing_unless_it_replaces() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["calendar", "set", "c", "--weekdays=sat", "--closed=2027-01-01=ours", "--closed=2029-05-05", "--valid-until=2029-12-31"]);
    let fields = |flags: &str| {
        let (it, _) = import(&shell, b"# 2027\n2027-01-01 theirs\n2027-01-06 K\xf6nige", flags);
        json!([it["weekdays"], it["closed"], it["valid_until"], it["revision"]])
    };
    let merged = json!([["sat"], {"2027-01-01": "ours", "2027-01-06": "Könige", "2029-05-05": ""}, "2029-12-31", 2]);
    assert_eq!([fields(""), fields("")], [merged.clone(), merged]);
    assert_eq!(fields("--replace"), json!([["sat"], {"2027-01-01": "theirs", "2027-01-06": "Könige"}, "2027-12-31", 3]));
}

#[test]
fn every_way_to_save_holidays_gives_the_same_calendar() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let series = prop::collection::vec(("x[a-z,;:\"é日😀]{0,20}", 1..4_i32, 1..5_i32, 2..7_i32, 0..6_i32), 1..8);
    let forms = prop::sample::select(vec!["%F", "%d.%m.%Y", "%Y/%-m/%-d", "%A, %B %-d, %Y", "%d-%b-%Y", "%FT00:00:00Z"]);
    let cases = (series, 3..40_usize, forms, "[,;\t]", any::<[bool; 3]>());
    let config = ProptestConfig { cases: 16, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() };
    let result = TestRunner::new(config).run(&cases, |(series, width, form, separator, [has_header, is_name_first, is_utf_16])| {
        let (mut days, mut events) = (BTreeMap::new(), Vec::new());
        for (index, (name, length, weeks, count, except)) in (0..).zip(series) {
            let day = |turn: i32, later: i32| date(2027, 12, 20) + (index * 200 + turn * weeks * 7 + later).days();
            for turn in (0..count).filter(|turn| *turn != except) {
                days.extend((0..length).map(|later| (day(turn, later), name.clone())));
            }
            let [start, end, last, except] = [day(0, 0), day(0, length), day(count - 1, 0), day(except, 0)].map(|it| it.strftime("%Y%m%d"));
            let rest = if index % 2 == 0 { format!("COUNT={count}|DTEND:{end}") } else { format!("UNTIL={last}|DURATION:P{length}D") };
            let name = name.replace(',', r"\,").replace(';', r"\;");
            events.push(format!("{name}|DTSTART;VALUE=DATE:{start}|EXDATE:{except}|RRULE:FREQ=WEEKLY;INTERVAL={weeks};{rest}"));
        }
        let fold =
            |line: &str| line.as_bytes().chunks(if line.starts_with("BEGIN") { 75 } else { width }).collect::<Vec<_>>().join(&b"\r\n "[..]);
        let folded = ics("", &events).lines().map(fold).collect::<Vec<_>>().join(&b"\r\n"[..]);
        let row = |day: &str, name: &str| {
            let cells = if is_name_first { [name, day] } else { [day, name] };
            cells.map(|cell| format!("\"{}\"", cell.replace('"', "\"\""))).join(&separator) + "\r\n"
        };
        let mut list = format!("\u{feff}{}", if has_header { row("Date", "Name") } else { String::new() });
        list.extend(days.iter().map(|(day, name)| row(&day.strftime(form).to_string(), name)));
        let list = if is_utf_16 { list.encode_utf16().flat_map(u16::to_le_bytes).collect() } else { list.into_bytes() };
        let expected: Value = days.into_iter().map(|(day, name)| (day.to_string(), name)).collect();
        for file in [folded, list] {
            let (calendar, notes) = import(&shell, file, "--dry-run --from 2027-01-01 --valid-until 2040-01-01");
            prop_assert_eq!(&calendar["closed"], &expected, "{}", notes);
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn mixed_groups_and_implausible_years_are_shown_and_warned_of_last() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let event = |day: i32| {
        let kind = if day < 3 { "Federal Holiday" } else { "State Observance" };
        format!("day {day}|DTSTART:{}|DESCRIPTION:{kind} - On day {day}, people rest.", (date(2060, 3, 1) + day.days()).strftime("%Y%m%d"))
    };
    let file = ics("", &Vec::from_iter((0..35).map(event)));
    let (calendar, said) = import(&shell, &file, "--strict");
    has(&said, &["2060: 25.", "32 --group 'description=State Observance'", "3 --group 'description=Federal Holiday'", "[mixed_groups]"]);
    assert!(calendar.is_null() && shell.json(&["calendar", "list"]) == json!([]));
    assert!(import(&shell, &file, "").1.ends_with("[implausible_year]\n"));
    let path = place.path("feed.ics");
    std::fs::write(&path, &file).unwrap();
    let again = ["calendar", "import", "c", path.to_str().unwrap(), "--group", "Federal Holiday", "--strict"];
    has(&shell.fails(1, &again), &["already closes 32 days", "--replace"]);
    has(&import(&shell, "2019-12-25", "--dry-run").1, &["no holidays for this year"]);
    for flags in [["--group", "federal holiday"], ["--except-group", "description=State Observance"]] {
        let calendar = shell.json(&[&["calendar", "import", "c", path.to_str().unwrap(), "--strict", "--replace"], &flags[..]].concat());
        assert_eq!(calendar["closed"].as_object().unwrap().len(), 3);
    }
    has(&import(&shell, &file, "--except-group State").1, &["error: ", "no group and no cell `State`"]);
    let marked = ics("", &["Neujahr|DTSTART:20270101|DESCRIPTION:Ein Feiertag in Europa.", "Fasching [frei?]|DTSTART:20270208"]);
    let said = import(&shell, marked, "--dry-run").1;
    assert!(said.contains("--group 'mark=frei?'") && said.contains("[mixed_groups]") && !said.contains("regions"), "{said}");
}

#[test]
fn a_column_of_regions_is_warned_of_in_a_short_list_and_one_that_repeats_date_or_name_is_not() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    // The fourth is a Friday, and the others are Mondays.
    let days =
        ["2060-03-01;Labour Day", "2060-03-08;Canberra Day", "2060-08-02;Picnic Day", "2060-09-24;Final Eve", "2060-12-27;Christmas"];
    let wrong = [
        (&["wa", "act"][..], true),
        (&["AU-WA", "AU-ACT", "AU-NT, AU-SA", "AU-VIC"], true),
        (&["wa", "wa", "nt"], true),
        (&["", "", "NT", ""], true),
        (&["Western", "Western", "Northern"], true),
        (&["", "", "Northern Territory", "Victoria", ""], true),
        (&["LD", "CD", "PD", "FE", "XM"], false),
        (&["H-1", "H-2", "H-3", "H-4", "H-5"], false),
        (&["Tag der Arbeit", "", "Picknicktag", "Vorabend"], false),
        (&["Mo", "Mo", "Mo", "Fr"], false),
        (&["Monday", "Monday", "Mondy", "Friday"], false),
        (&["Mar", "Mar", "Aug", "Sep"], false),
        (&["1", "2", "3", "4"], false),
        (&["Tag der Arbeit", "Canberratag", "Picknicktag", "Vorabend"], false),
    ]
    .into_iter()
    .filter(|(cells, is_mixed)| {
        let rows: String = days.iter().zip(*cells).map(|(day, cell)| format!("{day};{cell}\n")).collect();
        let (calendar, said) = import(&shell, format!("Date;Name;Other\n{rows}"), "--dry-run");
        calendar.is_null() || said.contains("[mixed_groups]") != *is_mixed
    });
    assert_eq!(Vec::from_iter(wrong), []);
}

#[test]
fn flags_choose_columns_whole_cells_and_the_encoding() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let closed = |file: &[u8], flags: &str| import(&shell, file, &format!("--dry-run {flags}")).0["closed"].clone();
    let regions = "Date,Name,Remark,State\n2027-08-02,Picnic Day,,nt\n2027-03-01,Labour Day,Government offices close,wa\n";
    has(&import(&shell, regions, "--dry-run --only nt").1, &["inside a longer one: `Labour Day`"]);
    for flags in ["--group nt", "--group state=NT", "--except-group wa"] {
        assert_eq!(closed(regions.as_bytes(), flags), json!({"2027-08-02": "Picnic Day"}));
    }
    let columns = "Data;Dia;Feriado;Folga\n2027-04-21;quarta-feira;Tiradentes;2027-04-23\n".as_bytes();
    assert_eq!(closed(columns, "--date-column folga --name-column 3"), json!({"2027-04-23": "Tiradentes"}));
    has(&import(&shell, columns, "--name-column nome").1, &["error: ", "allowed: 1 to 4, `Data`"]);
    let japanese =
        b"2027/1/1,\x8c\xb3\x93\xfa\r\n2027/1/11,\x90\xac\x90\x6c\x82\xcc\x93\xfa\r\n2027/5/5,\x82\xb1\x82\xc7\x82\xe0\x82\xcc\x93\xfa\r\n";
    for flags in ["", "--encoding shift_jis"] {
        assert_eq!(closed(japanese, flags), json!({"2027-01-01": "元日", "2027-01-11": "成人の日", "2027-05-05": "こどもの日"}));
    }
    has(&import(&shell, japanese, "--encoding utf-8").1, &["error: ", "not valid UTF-8"]);

    let division = |name: &str, date: &str| json!({"division": name, "events": [{"title": name, "date": date, "bunting": true}]});
    let kingdom = json!({"scotland": division("scotland", "2027-01-04"), "england": division("england", "2027-03-29")}).to_string();
    has(&import(&shell, &kingdom, "--dry-run").1, &["--group division=scotland", "[mixed_groups]"]);
    assert_eq!(closed(kingdom.as_bytes(), "--group scotland"), json!({"2027-01-04": "scotland"}));
    has(&import(&shell, r#"{"days": []}"#, "").1, &["error: ", "gov.uk"]);
}

#[test]
fn a_file_that_ends_within_a_year_covers_only_the_time_until_then() {
    let place = Place::new();
    let server = place.start();
    let (calendar, said) = import(&Shell::new(&server), "2026-05-01\n2026-12-24\n2027-01-01\n2027-03-29\n", "");
    assert!(calendar["valid_until"] == "2027-03-29" && said.contains("[incomplete_year]"), "{calendar} {said}");
}

#[test]
fn events_that_all_end_a_day_late_are_doubted() {
    let place = Place::new();
    let server = place.start();
    let events = Vec::from_iter((1..=9).map(|month| format!("day {month}|DTSTART:20270{month}01|DTEND:20270{month}03")));
    has(&import(&Shell::new(&server), ics("", &events), "--dry-run").1, &["a day late", "[doubtful_days]"]);
}
