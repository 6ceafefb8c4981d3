//! Workers and controllers of release 2 and of this version read each other's heartbeats and grants.

use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{ClusterId, SessionId, UnixMs, WorkerId};
use chrono_flow_rpc::services::wire::{ControllerRequest, Grant, Heartbeat, Layout};
use tarpc::context::Context;
use uuid::Uuid;

/// The fields of release 2.
type Released = (ClusterId, u64, WorkerId, SessionId, UnixMs, u32, u32, u32, bool, Option<String>);
/// The variant `Request` of tarpc, its context and id, and the variant `Heartbeat`.
type Frame<T> = (u32, Context, u64, u32, T);

fn frame<T: serde::Serialize>(heartbeat: T) -> Vec<u8> {
    postcard::to_vec::<Frame<T>>(&(0, tarpc::context::current(), 9, 1, heartbeat)).unwrap()
}

#[test]
fn the_version_is_an_optional_end_of_the_frame() {
    let released: Released = (ClusterId(Uuid::nil()), 1, WorkerId("w".into()), SessionId(2), UnixMs(3), 4, 5, 6, true, Some("full".into()));
    let read = |frame: &[u8]| match postcard::from_bytes(frame).unwrap() {
        tarpc::ClientMessage::Request(tarpc::Request { message: ControllerRequest::Heartbeat { heartbeat }, .. }) => heartbeat,
        other => panic!("{other:?}"),
    };
    let old = read(&frame(&released));
    assert_eq!((old.version, old.trouble.as_deref()), (None, Some("full")));

    let new = Heartbeat { version: Some(NodeVersion::OWN), level: Some(4), ..old };
    assert_eq!(read(&frame(&new)), new);
    assert_eq!(postcard::from_bytes::<Frame<Released>>(&frame(&new)).unwrap().4, released);
}

#[test]
fn the_layout_is_an_optional_end_of_a_grant() {
    let released = (1_u64, 2_u64, UnixMs(3), 4_u64, 5_u64, 6_u64);
    let bytes = postcard::to_vec(&released).unwrap();
    let old: Grant = postcard::from_bytes(&bytes).unwrap();
    assert_eq!((old.recorded_up_to, &old.layout), (6, &None));

    let new = Grant { layout: Some(Layout { controllers: vec!["a:1".into()], level: 4 }), ..old };
    let longer = [&bytes[..], b"\x01\x01\x03a:1\x04"].concat();
    assert_eq!(postcard::to_vec(&new).unwrap(), longer);
    assert_eq!(postcard::from_bytes::<Grant>(&longer).unwrap(), new);
}
