//! Remembers the results of requests, so that a repeated one changes nothing (PROTOCOL A3).

use crate::command::{Reply, Request};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::limits;
use chrono_flow_model::testing::mutation::{self, Mutation};

/// Maximum number of remembered requests. Those that expire first are dropped first.
const REQUESTS_MAX: usize = 1_000_000;

/// The result of this request, if it was applied before (PROTOCOL A3). The watermark tells the age of requests, because only good
/// clocks move it.
pub(super) fn result_of(ledger: &mut Ledger, request: &Request) -> Option<RequestResult> {
    while ledger.requests_by_age.first().is_some_and(|((until, _), ())| *until < ledger.watermark) {
        forget_oldest_request(ledger);
    }
    ledger.requests.get(&request.id).map(|(_, result)| *result).filter(|_| !mutation::is(Mutation::ForgetsRequests))
}

pub(super) fn remember(ledger: &mut Ledger, request: &Request, result: RequestResult) {
    let is_kept = request.is_named
        && matches!(result, RequestResult::Run(_) | RequestResult::Job(_) | RequestResult::Stale(_) | RequestResult::Resumed);
    let kept_ms = if is_kept { limits::IDEMPOTENCY_KEY_KEPT_MS } else { limits::REQUEST_KEPT_MS };
    if ledger.requests.len() >= REQUESTS_MAX {
        forget_oldest_request(ledger);
    }
    let until = ledger.watermark + kept_ms;
    ledger.requests.insert(request.id, (until, result));
    ledger.requests_by_age.insert((until, request.id), ());
}

fn forget_oldest_request(ledger: &mut Ledger) {
    if let Some(((until, id), ())) = ledger.requests_by_age.first().copied() {
        ledger.requests_by_age.remove(&(until, id));
        ledger.requests.remove(&id);
    }
}

impl RequestResult {
    /// The reply to a repeated request.
    pub(super) fn reply(self) -> Reply {
        match self {
            RequestResult::Run(run) => Reply::Triggered { run, is_new: false },
            RequestResult::Job(written) => Reply::Written(written),
            RequestResult::Stale(current) => Reply::Stale { current },
            RequestResult::NameTaken(by) => Reply::NameTaken { by },
            RequestResult::NoSuchJob => Reply::NoSuchJob,
            RequestResult::Done | RequestResult::Resumed => Reply::Done,
            RequestResult::Unfit(unfit) => Reply::Unfit(unfit),
        }
    }
}
