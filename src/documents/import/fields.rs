//! Converts sets of values to a schedule.

/// The values of each field. Bit v stands for the value v. Sunday is 0.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Times {
    pub seconds: u64,
    pub minutes: u64,
    pub hours: u64,
    pub days: u64,
    pub months: u64,
    pub weekdays: u64,
}

pub const fn all(first: u32, last: u32) -> u64 {
    (u64::MAX >> (63 - last)) & (u64::MAX << first)
}

const DAYS: u64 = all(1, 31);
const WEEKDAYS: u64 = all(0, 6);
pub const WEEKDAY_NAMES: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

impl Times {
    /// Every minute.
    pub const ALL: Times = Times { seconds: 1, minutes: all(0, 59), hours: all(0, 23), days: DAYS, months: all(1, 12), weekdays: WEEKDAYS };

    /// The expression for days on which both the date and the weekday match. In a crontab, one of them is enough, so this needs a special
    /// form.
    pub fn expression(&self) -> Result<String, String> {
        let (days, weekdays) = self.days()?;
        Ok(self.on(&days, &weekdays))
    }

    /// The expression with other texts in the two fields for days.
    pub fn on(&self, days: &str, weekdays: &str) -> String {
        let seconds = if self.seconds == 1 { String::new() } else { format!("{} ", field(self.seconds, 0, 59)) };
        let (minutes, hours) = (field(self.minutes, 0, 59), field(self.hours, 0, 23));
        format!("{seconds}{minutes} {hours} {days} {} {weekdays}", list(self.months, 1, 12))
    }

    fn days(&self) -> Result<(String, String), String> {
        let (days, weekdays) = (list(self.days, 1, 31), names(self.weekdays));
        if self.days == DAYS || self.weekdays == WEEKDAYS {
            return Ok((days, weekdays));
        }
        // For example, the second Monday is between the 8th and the 14th.
        let week = (0..4).find(|week| self.days == all(1 + 7 * week, 7 + 7 * week));
        if let (Some(week), 1) = (week, self.weekdays.count_ones()) {
            return Ok(("*".to_owned(), format!("{weekdays}#{}", week + 1)));
        }
        // If a field begins with a star, both must match. `*/31` is the 1st, and `*/7` is Sunday.
        if self.days & 2 != 0 {
            let others = self.days & !2;
            let others = if others == 0 { String::new() } else { format!(",{}", list(others, 1, 31)) };
            return Ok((format!("*/31{others}"), weekdays));
        }
        if self.weekdays & 1 != 0 {
            let others = self.weekdays & !1;
            let others = if others == 0 { String::new() } else { format!(",{}", names(others)) };
            return Ok((days, format!("*/7{others}")));
        }
        Err(format!(
            "a schedule can't require both a day of the month ({days}) and a weekday ({weekdays}). Check one of them in the command"
        ))
    }
}

/// Uses a step if possible, as in `*/15`.
fn field(mask: u64, first: u32, last: u32) -> String {
    let count = last - first + 1;
    let step = (2..=count / 2).find(|step| {
        count.is_multiple_of(*step) && mask == (first..=last).step_by(*step as usize).fold(0, |mask, value| mask | 1 << value)
    });
    step.map_or_else(|| list(mask, first, last), |step| format!("*/{step}"))
}

/// Formats values as `*`, or as a list with ranges: `1-5,9`.
fn list(mask: u64, first: u32, last: u32) -> String {
    if mask == all(first, last) {
        "*".to_owned()
    } else {
        ranges(mask).map(|(from, to)| range(from.to_string(), to.to_string(), to - from)).collect::<Vec<_>>().join(",")
    }
}

fn names(mask: u64) -> String {
    if mask == WEEKDAYS {
        return "*".to_owned();
    }
    let name = |day: u32| WEEKDAY_NAMES[day as usize % 7].to_owned();
    ranges(mask).map(|(from, to)| range(name(from), name(to), to - from)).collect::<Vec<_>>().join(",")
}

fn range(from: String, to: String, distance: u32) -> String {
    match distance {
        0 => from,
        1 => format!("{from},{to}"),
        _ => format!("{from}-{to}"),
    }
}

/// Groups consecutive values.
fn ranges(mask: u64) -> impl Iterator<Item = (u32, u32)> {
    let has = move |value: u32| value < 64 && mask & (1 << value) != 0;
    (0..64).filter(move |value| has(*value) && (*value == 0 || !has(value - 1))).map(move |from| {
        let length = (from..64).take_while(|value| has(*value)).count() as u32;
        (from, from + length - 1)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(values: &[u32]) -> u64 {
        values.iter().fold(0, |mask, value| mask | 1 << value)
    }

    #[test]
    fn sets_become_expressions() {
        let at = Times { minutes: 1, hours: 1 << 18, ..Times::ALL };
        let cases = [
            (Times::ALL, "* * * * *"),
            (at, "0 18 * * *"),
            (Times { minutes: mask(&[0, 15, 30, 45]), ..Times::ALL }, "*/15 * * * *"),
            (Times { minutes: mask(&[5, 6, 7, 9, 30, 31]), seconds: mask(&[0, 30]), ..at }, "*/30 5-7,9,30,31 18 * * *"),
            (Times { weekdays: mask(&[1, 2, 3, 4, 5]), months: 2, ..at }, "0 18 * 1 MON-FRI"),
            (Times { days: all(1, 7), weekdays: 1 << 6, ..at }, "0 18 * * SAT#1"),
            (Times { days: mask(&[1, 15]), weekdays: mask(&[1, 2, 3, 4, 5]), ..at }, "0 18 */31,15 * MON-FRI"),
            (Times { days: mask(&[13]), weekdays: mask(&[0, 6]), ..at }, "0 18 13 * */7,SAT"),
        ];
        for (times, text) in cases {
            assert_eq!(times.expression().as_deref(), Ok(text));
        }
        assert!(
            Times { days: mask(&[13]), weekdays: mask(&[5]), ..at }
                .expression()
                .unwrap_err()
                .contains("a day of the month (13) and a weekday (FRI)")
        );
    }
}
