//! Workers and controllers of release 2 and of this version read each other's reports.

use chrono_flow_model::{ClusterId, Outcome, RunId, RunState, SessionId, UnixMs, Usage, WorkerId};
use chrono_flow_rpc::services::wire::{ControllerRequest, Report, RunEvent, RunReport};
use tarpc::ClientMessage;
use uuid::Uuid;

/// The variant `Report`, and the fields of release 2.
type Released = (u32, ClusterId, u64, WorkerId, SessionId, Vec<RunReport>);

/// A whole call: the variant `Request`, its context, its id and its message.
fn call<T>(message: T) -> (u32, tarpc::context::Context, u64, T) {
    (0, tarpc::context::current(), 9, message)
}

fn read<T: serde::de::DeserializeOwned>(frame: &[u8]) -> T {
    let ClientMessage::Request(request) = postcard::from_bytes(frame).unwrap() else { panic!("it is a request") };
    request.message
}

#[test]
fn usage_values_and_images_are_an_optional_end_of_the_frame() {
    let event = RunEvent::Ended { outcome: Outcome::unstarted(RunState::Succeeded, None, UnixMs(5)), output: None };
    let runs = vec![RunReport { run: RunId(Uuid::from_u128(1)), epoch: 1, event }];
    let (cluster, worker, session) = (ClusterId(Uuid::from_u128(2)), WorkerId("w".into()), SessionId(3));
    let released: Released = (2, cluster, 4, worker.clone(), session, runs.clone());
    let usage = vec![Some(Usage { cpu_ms: 6, memory_peak_bytes: Some(7 << 30) })];
    let values = vec![(runs[0].run, [("A".into(), "1".into())].into())];
    let images = vec![(runs[0].run, "sha256:1".to_owned())];
    let report = Report { cluster, ledger: 4, worker, session, runs, usage, values, secrets: Vec::new(), images };
    let read_today = |frame: &[u8]| match read(frame) {
        ControllerRequest::Report { report } => report,
        other => panic!("{other:?}"),
    };
    let without_values = Report { values: Vec::new(), images: Vec::new(), ..report.clone() };
    assert_eq!(read_today(&postcard::to_vec(&call((&released, &report.usage))).unwrap()), without_values);
    assert_eq!(read_today(&postcard::to_vec(&call(&released)).unwrap()), Report { usage: Vec::new(), ..without_values });

    let frame = postcard::to_vec(&call(ControllerRequest::Report { report: report.clone() })).unwrap();
    assert_eq!(read_today(&frame), report);
    assert_eq!(read::<Released>(&frame), released);
    assert_eq!(read::<(Released, Vec<_>, Vec<_>)>(&frame), (released, report.usage, report.values), "as release 3 reads it");
}
