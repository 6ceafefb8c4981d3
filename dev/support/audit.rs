//! Checks that schedule, witness and history agree.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::api::{Row, instant, instant_ms};
use crate::wait::now_ms;
use crate::witness::Line;

/// How late a change may take effect: after look-ahead, and the additional time that a decision may cover.
pub const AHEAD_MS_MAX: i64 = 2_500;
/// How early a command may start. The clock may change slightly between the scheduler's and the command's reading.
const EARLY_MS_MAX: i64 = 100;

/// The schedule of one revision, as a simple calculation: every `every_s` seconds (a divisor of 60), after `after_ms`.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub every_s: i64,
    /// Exclusive.
    pub after_ms: i64,
    /// Every fire up to here (inclusive) must have a fate.
    pub to_ms: i64,
    /// Fires up to here may have a fate, because the exact time of a deletion is not known.
    pub to_at_most_ms: i64,
}

impl Span {
    pub fn new(every_s: i64, after_ms: i64, to_ms: i64) -> Span {
        Span { every_s, after_ms, to_ms, to_at_most_ms: to_ms }
    }

    /// From the beginning of one revision to that of the next.
    pub fn between(every_s: i64, revision: &Value, next: &Value) -> Span {
        let from = |job: &Value| instant_ms(&job["effective_from"]);
        Span::new(every_s, from(revision), from(next))
    }

    /// Up to a deletion that was requested at `asked_ms` and has succeeded.
    pub fn to_deletion(every_s: i64, revision: &Value, asked_ms: i64) -> Span {
        Span { to_at_most_ms: now_ms() + AHEAD_MS_MAX, ..Span::new(every_s, instant_ms(&revision["effective_from"]), asked_ms) }
    }

    fn fires_to(&self, to_ms: i64) -> BTreeSet<i64> {
        fires(self.every_s, self.after_ms, to_ms).collect()
    }
}

/// The multiples of `every_s` seconds in (after, to].
pub fn fires(every_s: i64, after_ms: i64, to_ms: i64) -> impl Iterator<Item = i64> {
    let every_ms = every_s * 1000;
    let first = (after_ms.div_euclid(every_ms) + 1) * every_ms;
    (first..=to_ms).step_by(every_ms as usize)
}

/// The results of one job's fires.
pub struct Story<'a> {
    pub job: i64,
    pub rows: Vec<&'a Row>,
    pub lines: Vec<&'a Line>,
}

impl<'a> Story<'a> {
    pub fn of(job: &Value, rows: &'a [Row], lines: &'a [Line]) -> Story<'a> {
        let id = job["id"].as_i64().expect("an id");
        let rows = rows.iter().filter(|row| row.job == id).collect();
        Story { job: id, rows, lines: lines.iter().filter(|line| line.job == id).collect() }
    }

    /// Checks that every fire has exactly one fate, that nothing else was launched, and that history and witness agree. Returns the state
    /// and the reason of each fire.
    #[track_caller]
    pub fn check(&self, spans: &[Span]) -> BTreeMap<i64, (String, String)> {
        self.check_witness();
        let mut fates: BTreeMap<i64, (String, String)> = BTreeMap::new();
        for row in self.rows.iter().filter(|row| row.attempt == 1 && row.trigger != "manual") {
            for at_ms in self.fires_of(row, spans) {
                let earlier = fates.insert(at_ms, (row.state.clone(), row.reason.clone()));
                assert_eq!(earlier, None, "job {}: the fire of {} has two rows", self.job, instant(at_ms));
            }
        }
        let required: BTreeSet<i64> = spans.iter().flat_map(|span| span.fires_to(span.to_ms)).collect();
        let allowed: BTreeSet<i64> = spans.iter().flat_map(|span| span.fires_to(span.to_at_most_ms)).collect();
        for at_ms in &required {
            assert!(fates.contains_key(at_ms), "job {}: the fire of {} has no row\n{}", self.job, instant(*at_ms), self.told());
        }
        for at_ms in fates.keys() {
            assert!(allowed.contains(at_ms), "job {}: {} is no fire\n{}", self.job, instant(*at_ms), self.told());
        }
        fates
    }

    /// The instants that one row represents.
    fn fires_of(&self, row: &Row, spans: &[Span]) -> Vec<i64> {
        let Some((from_ms, count)) = row.skipped.filter(|(_, count)| *count > 1) else { return vec![row.at_ms] };
        assert!(row.is_skipped());
        let all: BTreeSet<i64> = spans.iter().flat_map(|span| fires(span.every_s, from_ms - 1, row.at_ms)).collect();
        let all: Vec<i64> = all.into_iter().collect();
        assert_eq!(all.len() as u64, count, "job {}: a range counts wrong: {row:?}", self.job);
        all
    }

    /// Checks that witness and history agree.
    #[track_caller]
    pub fn check_witness(&self) {
        let starts: Vec<&&Line> = self.lines.iter().filter(|line| line.word == "start").collect();
        let mut seen = BTreeSet::new();
        for start in &starts {
            assert!(seen.insert((start.at_ms, start.attempt, &start.run)), "ran twice: {start:?}\n{}", self.told());
            assert!(start.clock_ms >= start.at_ms - EARLY_MS_MAX, "started before its instant: {start:?}");
            let row = self.rows.iter().find(|row| row.id == start.run);
            let row = row.unwrap_or_else(|| panic!("history has no run for {start:?}\n{}", self.told()));
            assert_eq!((row.at_ms, row.attempt), (start.at_ms, start.attempt), "{start:?} {row:?}");
            assert!(!row.is_skipped(), "skipped, and yet it ran: {row:?}");
            assert!(row.is_started || row.state == "lost", "ran, and history says it did not start: {row:?}");
        }
        let scheduled = self.rows.iter().filter(|row| row.trigger != "manual");
        let scheduled_ids: BTreeSet<&String> = scheduled.map(|row| &row.id).collect();
        let mut launches = BTreeSet::new();
        for start in starts.iter().filter(|start| scheduled_ids.contains(&start.run)) {
            assert!(launches.insert((start.at_ms, start.attempt)), "two runs of one launch: {start:?}\n{}", self.told());
        }
        let ids: BTreeSet<&String> = self.rows.iter().map(|row| &row.id).collect();
        assert_eq!(ids.len(), self.rows.len(), "two rows have one id");
        for row in &self.rows {
            let has_started = starts.iter().any(|start| start.run == row.id);
            // A command that is killed immediately writes nothing.
            let may_be_mute = ["lost", "cancelled", "timed_out"].contains(&row.state.as_str());
            assert!(has_started || !row.is_started || may_be_mute, "history says it ran, the witness does not: {row:?}\n{}", self.told());
        }
    }

    /// Checks that no two runs overlapped: each reported its end or was killed before the next one began, and wrote nothing after that.
    #[track_caller]
    pub fn check_one_at_a_time(&self) {
        let mut lines: Vec<&&Line> = self.lines.iter().collect();
        lines.sort_by_key(|line| line.clock_ms);
        for pair in lines.windows(2) {
            let (earlier, later) = (pair[0], pair[1]);
            let is_open = earlier.word != "end" && later.run != earlier.run && !self.was_cut(&earlier.run);
            assert!(!is_open, "{later:?} while {earlier:?} went on");
        }
        for (at, start) in lines.iter().enumerate().filter(|(_, line)| line.word == "start") {
            let begun: BTreeSet<&String> = lines[..at].iter().map(|line| &line.run).collect();
            let alive = lines[at..].iter().find(|line| line.run != start.run && begun.contains(&line.run));
            assert!(alive.is_none(), "{start:?}, and later {alive:?}");
        }
    }

    /// Whether a run was killed, so that it could not report its end.
    fn was_cut(&self, run: &str) -> bool {
        let forced = ["lost", "cancelled", "timed_out"];
        self.rows.iter().any(|row| row.id == run && forced.contains(&row.state.as_str()))
    }

    /// Both histories, for failed tests.
    pub fn told(&self) -> String {
        let mut text = String::new();
        for row in &self.rows {
            text.push_str(&format!("  {} {} {row:?}\n", instant(row.at_ms), row.state));
        }
        for line in &self.lines {
            text.push_str(&format!("  {} {line:?}\n", instant(line.at_ms)));
        }
        text
    }
}

/// Whether a pause or a deletion has taken back the fire.
pub fn is_taken_back((state, reason): &(String, String)) -> bool {
    state == "skipped" && ["paused", "deleted"].contains(&reason.as_str())
}

/// How many fires had this fate.
pub fn count(fates: &BTreeMap<i64, (String, String)>, state: &str, reason: &str) -> usize {
    fates.values().filter(|fate| fate.0 == state && fate.1 == reason).count()
}
