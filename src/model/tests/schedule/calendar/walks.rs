//! Properties of walks: cuts and edits neither double nor lose a fire, and every walk ends.

use std::sync::Arc;

use chrono_flow_model::budget::Budget;
use chrono_flow_model::limits::MOVES_WAITING_MAX;
use chrono_flow_model::{Marks, Reason, SkipOrder, UnixMs, WhenClosed, Window};

use super::{Case, DAY_MS, HOUR_MS, History, WHEN_CLOSED};
use crate::at;
use crate::random::{Random, cases, seed};

/// Decides (`start`, `to`] at once, at each `next_decision`, and in random spans. Returns the result, which must be the same.
fn decide_in_all_ways(case: &Case, before: &History, start: UnixMs, to: UnixMs, random: &mut Random) -> History {
    let mut whole = before.clone();
    whole.decide(case, start, to);
    let (mut timed, mut after) = (before.clone(), start);
    while let Some(next) = case.agenda(&timed.marks).next_decision(after).filter(|next| *next <= to) {
        assert!(next > after, "{}", case.json());
        // A timer that is late loses the fates before it.
        timed.decide(case, next - 1, next);
        after = next;
    }
    let (mut cut, mut after) = (before.clone(), start);
    while after < to {
        let next = to.min(after + random.within(1, 99) * HOUR_MS / 2 + random.within(-1, 1));
        cut.decide(case, std::mem::replace(&mut after, next), next);
    }
    for other in [timed, cut] {
        for fire in whole.fates.keys().chain(other.fates.keys()) {
            assert_eq!(whole.fates.get(fire), other.fates.get(fire), "{fire} {}", case.json());
        }
        assert_eq!(whole.marks, other.marks, "{}", case.json());
    }
    whole
}

#[test]
fn cut_walks_previews_and_counts_agree_with_one_walk() {
    let mut random = Random::new(seed());
    for _ in 0..cases(100) {
        let mut case = Case::random(&mut random);
        if random.chance(20) {
            case.job.spec.schedule = Some((*random.pick(&["@every 7h", "@every 8h", "@every 16h; 0 8 * * 6"])).into());
        }
        let History { marks, fates, runs } = decide_in_all_ways(&case, &History::default(), case.after, case.to, &mut random);
        let (agenda, from) = (case.agenda(&Marks::default()), case.after + random.within(0, 40 * 24) * HOUR_MS);
        let later: Vec<UnixMs> = runs.range(from + 1..).copied().collect();
        let listed: Vec<UnixMs> = agenda.clone().runs(case.after, from).map(|due| due.at).take_while(|at| *at <= case.to).collect();
        let due = agenda.due_between(case.after, case.to);
        let found = (&listed, &due.last_between(from, case.to, usize::MAX), due.count_between(from, case.to));
        assert_eq!(found, (&later, &later, later.len() as u64), "{from} {}", case.json());
        let rows = fates.into_keys().filter(|fire| !marks.moves_from.contains_key(fire));
        assert!(case.agenda(&marks).unmoved(case.after, case.to).between(case.after, case.to).eq(rows), "{}", case.json());
    }
}

#[test]
fn each_fire_has_one_fate_whatever_is_edited_or_skipped() {
    let mut random = Random::new(seed());
    for _ in 0..cases(100) {
        let (mut case, mut history, mut skipped) = (Case::random(&mut random), History::default(), Vec::new());
        case.job.spec.business_days.clear();
        let mut after = case.after;
        while after < case.to {
            let coming = random.chance(30).then(|| case.agenda(&history.marks).runs(after, after).nth(random.within(0, 3) as usize));
            if let Some(due) = coming.flatten() {
                let skip = SkipOrder { job_id: case.job.id, at: due.at, moved_from: due.moved_from, author: String::new() };
                history.marks.skips.insert(due.at, Arc::new(skip));
                skipped.push(due);
            }
            case.shuffle_calendar(&mut random);
            if random.chance(20) {
                (case.job.spec.when_closed, case.job.effective_from) = (*random.pick(&WHEN_CLOSED), after);
            }
            let next = after + random.within(1, 150) * HOUR_MS;
            history = decide_in_all_ways(&case, &history, std::mem::replace(&mut after, next), next, &mut random);
        }
        history.decide(&case, after, after + 33 * DAY_MS);
        case.job.effective_from = case.after;
        let decided = history.fates.range(..=after).map(|(fire, _)| *fire);
        assert!(case.agenda(&history.marks).fires().between(case.after, after).eq(decided), "{}", case.json());
        for due in skipped {
            let has_run = history.fates.get(&due.moved_from.unwrap_or(due.at)).is_some_and(Result::is_ok);
            assert!(!has_run && !history.runs.contains(&due.at), "{due:?} {}", case.json());
        }
    }
}

#[test]
fn a_dense_schedule_takes_a_few_steps_a_day() {
    for (schedule, when_closed) in
        ["* * * * * *", "@every 1s", "* * * * * *; 0 9 * * SAT"].iter().flat_map(|it| WHEN_CLOSED.map(|w| (it, w)))
    {
        let case = Case::new(schedule, "Europe/Berlin", when_closed, at("2024-01-01T12:00:00Z"), 52 * 7);
        let agenda = case.agenda(&Marks::default());
        assert!(agenda.clone().walk(case.after, case.to).nth(500).is_none(), "{}", case.json());
        assert_eq!(agenda.due_between(case.after, case.to).count_between(case.after, case.to), 52 * 5 * 86_400, "{}", case.json());
    }
}

#[test]
fn the_next_runs_of_a_dense_schedule_cost_by_closed_days_and_not_by_fires() {
    for schedule in ["* * * * * MON-FRI; * * * * * SAT,SUN", "* * * * * *", "* * * * * SAT,SUN", "@every 13s"] {
        for when_closed in [WhenClosed::Next, WhenClosed::Previous] {
            let case = Case::new(schedule, "Europe/Berlin", when_closed, at("2027-03-06T00:00:00Z"), 7);
            let runs = || case.agenda(&Marks::default()).runs(case.after, case.after).take(10).count();
            // Each fire that moves takes a step, and so does each that finds it in its way. There are 172,800 on these two days.
            let steps = 2 * MOVES_WAITING_MAX as u64 + 100;
            assert_eq!(Budget::new(steps).run(runs), Ok(10), "{}", case.json());
        }
    }
}

#[test]
fn a_skipped_day_takes_one_step_however_many_fires_it_has() {
    for schedule in ["* * * * * MON-FRI; * * * * * SAT,SUN", "* * * * * *", "@every 13s"] {
        let case = Case::new(schedule, "Europe/Berlin", WhenClosed::Skip, at("2027-03-06T00:00:00Z"), 7);
        let runs = || case.agenda(&Marks::default()).runs(case.after, case.after).take(10).count();
        assert_eq!(Budget::new(100).run(runs), Ok(10), "{}", case.json());
    }
}

#[test]
fn the_first_run_is_the_one_that_a_whole_walk_finds() {
    let mut random = Random::new(seed());
    for _ in 0..cases(300) {
        let (mut case, mut history) = (Case::random(&mut random), History::default());
        if random.chance(70) {
            case.job.spec.when_closed = WhenClosed::Next;
        }
        let cut = case.after + random.within(0, 20 * 24) * HOUR_MS;
        history.decide(&case, case.after, cut);
        let agenda = case.agenda(&history.marks);
        let walked = Vec::from_iter(agenda.clone().due_between(cut, case.to).between(cut, case.to).take(2));
        let listed = Vec::from_iter(agenda.runs(cut, cut).map(|due| due.at).take(2).filter(|at| *at <= case.to));
        assert_eq!(listed, walked, "{cut} {}", case.json());
    }
}

#[test]
fn dense_fires_move_one_by_one_up_to_the_limit() {
    let thursday = at("2024-01-04T12:00:00Z");
    let case = Case::new("* 9-11 * * FRI; * 9-11 * * SAT; 30 */20 9-11 * * SUN", "UTC", WhenClosed::Previous, thursday, 5);
    let history = decide_in_all_ways(&case, &History::default(), case.after, case.to, &mut Random::new(seed()));
    assert_eq!((history.runs.len(), history.fates.len()), (189, 369));
    let history = Case::new("* * 9 * * SAT; 59 9 * * MON", "UTC", WhenClosed::Next, thursday, 5).walk();
    assert_eq!((history.runs.len(), history.fates.len()), (MOVES_WAITING_MAX + 1, 3_601));
    assert_eq!(history.fates[&at("2024-01-06T09:59:00Z")], Err(Reason::Superseded));
}

#[test]
fn an_edit_lists_the_fires_that_it_loses() {
    let mut case = Case::new("0 9,18 * * SAT", "UTC", WhenClosed::Previous, at("2024-01-04T12:00:00Z"), 1);
    let marks = case.walk().marks;
    let old = case.agenda(&marks);
    case.edit().closed.insert("2024-01-05".parse().unwrap(), String::new());
    let new = case.agenda(&marks);
    assert_eq!(new.moved_into_past(case.to, Some(&old)).map(|lost| lost.from).collect::<Vec<_>>(), [at("2024-01-06T18:00:00Z")]);
    assert_eq!(new.moved_into_past(case.to, Some(&new)).count(), 0);
}

#[test]
fn walks_end_at_extreme_instants_and_without_working_days() {
    let mut random = Random::new(seed());
    let (min, max) = (UnixMs::MIN, UnixMs::MAX);
    let ends = [UnixMs(i64::MIN), min, min + DAY_MS, UnixMs(0), max - 3 * DAY_MS, max, max + 999, UnixMs(i64::MAX)];
    for _ in 0..cases(200) {
        let mut case = Case::random(&mut random);
        let after = *random.pick(&ends);
        (case.job.effective_from, case.after, case.to) = (after, after, after.max(min) + 5 * DAY_MS);
        case.edit().windows = vec![Window { from: *random.pick(&ends[..5]), until: *random.pick(&ends[5..]), reason: String::new() }];
        case.edit().valid_until = random.pick(&["0000-01-01", "9999-12-31", "none"]).parse().ok();
        case.edit().weekdays.retain(|_| random.chance(60));
        let agenda = case.agenda(&Marks::default());
        assert!(agenda.next_decision(after).is_none_or(|next| next > after), "{}", case.json());
        let first = agenda.runs(after, after).next().map(|due| due.at).filter(|at| *at <= case.to);
        assert_eq!(first, case.walk().runs.first().copied(), "{}", case.json());
    }
}
