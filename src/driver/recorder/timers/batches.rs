//! Cuts a list of timers into pieces for one entry or transaction. Pure.

use chrono_flow_model::Timer;

const BYTES_MAX: usize = 512 * 1024;
/// A timer counts this much beside its texts, which also limits their number.
const TIMER_BYTES: usize = 100;

/// None at the end of the list.
pub fn next_batch(timers: &mut impl Iterator<Item = Timer>) -> Option<Vec<Timer>> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while bytes < BYTES_MAX
        && let Some(timer) = timers.next()
    {
        bytes += TIMER_BYTES + timer.key.len() + timer.owner.len();
        bytes += timer.parameters.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        batch.push(timer);
    }
    Some(batch).filter(|batch| !batch.is_empty())
}
