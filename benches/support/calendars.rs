//! Compares jobs that name a calendar with jobs that don't.

use anyhow::Result;
use chrono_flow_model::{Calendar, Date, JobSpec, WhenClosed};

use super::figures::{median, median_range};

pub const JOBS: usize = 100_000;
pub const NAME: &str = "de";

/// A holiday each month for ten years, from 13 January 2026.
pub fn calendar() -> Calendar {
    Calendar { closed: (0..120).map(|month| (Date(20_466 + 30 * month), "Holiday".into())).collect(), ..Calendar::default() }
}

/// The three values of `when_closed` take turns.
pub fn with_calendar(job: JobSpec, number: usize) -> JobSpec {
    JobSpec { calendar: Some(NAME.into()), when_closed: [WhenClosed::Skip, WhenClosed::Next, WhenClosed::Previous][number % 3], ..job }
}

/// `per_s` measures one round, with or without the calendar.
pub fn compare(what: &str, pairs: usize, mut per_s: impl FnMut(bool) -> Result<f64>) -> Result<()> {
    let (mut plain, mut ratios) = (Vec::new(), Vec::new());
    for pair in 0..pairs {
        let mut rates = [0.0; 2];
        for side in [pair % 2, 1 - pair % 2] {
            rates[side] = per_s(side == 1)?;
        }
        plain.push(rates[0]);
        ratios.push(rates[1] / rates[0]);
    }
    let (low, high) = median_range(ratios.clone());
    println!("\n## {JOBS} jobs: {what} a second, {pairs} pairs\n");
    println!("without a calendar: {:.0}. With one, by that: {:.2} ({low:.2} to {high:.2})\n\naim: 0.9", median(plain), median(ratios));
    Ok(())
}
