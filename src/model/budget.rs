//! Limits the work for one request. Long loops call [`spend`]. Inside [`Budget::run`], it abandons the work if the budget is used up, or
//! if nobody waits for the result any more. Everywhere else it does nothing, so decisions are never cut short.
//!
//! The work is abandoned by unwinding. So it must change nothing that outlives it, such as a cache.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Clones share their steps and their end.
#[derive(Clone)]
pub struct Budget {
    steps_left: Arc<AtomicU64>,
    is_ended: Arc<AtomicBool>,
}

/// The work was abandoned.
#[derive(Debug, PartialEq, Eq)]
pub struct Abandoned;

thread_local! {
    static CURRENT: RefCell<Option<Budget>> = const { RefCell::new(None) };
}

impl Budget {
    pub fn new(steps: u64) -> Budget {
        Budget { steps_left: Arc::new(steps.into()), is_ended: Arc::default() }
    }

    /// For work on another thread whose cost follows the number of jobs. It has no limit, but ends with the current budget.
    pub fn of_this_reader() -> Budget {
        let is_ended = CURRENT.with_borrow(|current| current.as_ref().map(|budget| budget.is_ended.clone()));
        Budget { is_ended: is_ended.unwrap_or_default(), ..Budget::new(u64::MAX) }
    }

    /// Nobody waits for the result any more.
    pub fn end(&self) {
        self.is_ended.store(true, Ordering::Relaxed);
    }

    pub fn run<T>(&self, work: impl FnOnce() -> T) -> Result<T, Abandoned> {
        let outer = CURRENT.replace(Some(self.clone()));
        let result = catch_unwind(AssertUnwindSafe(work));
        CURRENT.set(outer);
        result.map_err(|panic| if panic.is::<Abandoned>() { Abandoned } else { resume_unwind(panic) })
    }

    fn take_step(&self) -> bool {
        let has_step = self.steps_left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
        has_step && !self.is_ended.load(Ordering::Relaxed)
    }
}

/// Counts a step of a few microseconds.
pub fn spend() {
    if !CURRENT.with_borrow(|current| current.as_ref().is_none_or(Budget::take_step)) {
        resume_unwind(Box::new(Abandoned));
    }
}

/// For costly work that must be done whole: it waits its turn, but is never refused. So only the end of the budget abandons it.
pub fn end_if_unwanted() {
    if CURRENT.with_borrow(|current| current.as_ref().is_some_and(|budget| budget.is_ended.load(Ordering::Relaxed))) {
        resume_unwind(Box::new(Abandoned));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(count: u64) -> impl FnOnce() {
        move || (0..count).for_each(|_| spend())
    }

    #[test]
    fn work_ends_with_its_steps_and_other_work_has_no_limit() {
        let budget = Budget::new(5);
        assert_eq!([budget.run(steps(3)), budget.run(steps(2)), budget.run(steps(1))], [Ok(()), Ok(()), Err(Abandoned)]);
        steps(10)();
    }

    #[test]
    fn work_on_another_thread_ends_when_its_reader_leaves() {
        let budget = Budget::new(1);
        let aside = budget.run(Budget::of_this_reader).unwrap();
        assert_eq!(aside.run(steps(100)), Ok(()));
        budget.end();
        assert_eq!(aside.run(steps(1)), Err(Abandoned));
    }
}
