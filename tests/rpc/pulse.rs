//! Controllers of release 2 and of this version read each other's pulses.

use chrono_flow_model::UnixMs;
use chrono_flow_rpc::services::peer::{PeerResponse, Pulse};

/// The variant `Pulse`, and the fields of release 2: the time, the applied index and the level.
type Released = (u32, UnixMs, u64, u32);

#[test]
fn the_time_zone_data_is_an_optional_end_of_the_frame() {
    let pulse = Pulse::new(UnixMs(5), 7);
    let released: (u64, Result<Released, ()>) = (9, Ok((5, pulse.now, 7, pulse.level)));
    let read = |frame: &[u8]| match postcard::from_bytes::<tarpc::Response<PeerResponse>>(frame).unwrap().message {
        Ok(PeerResponse::Pulse(pulse)) => pulse,
        other => panic!("{other:?}"),
    };
    assert_eq!(read(&postcard::to_vec(&released).unwrap()), Pulse { zone_data: None, version: None, ..pulse });

    let frame = postcard::to_vec(&(9u64, Ok::<_, ()>(PeerResponse::Pulse(pulse)))).unwrap();
    assert!(pulse.zone_data.is_some() && read(&frame) == pulse);
    assert_eq!(postcard::from_bytes(&frame), Ok(released));
}
