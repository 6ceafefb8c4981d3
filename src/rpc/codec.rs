//! Frames on a byte stream: a length, followed by postcard.

use std::io;
use std::marker::PhantomData;
use std::pin::Pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tarpc::serde_transport::{self, Transport};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::services::wire::FRAME_BYTES_MAX;

/// The longest deadline that a caller may set. tarpc calculates with this value, and panics if it is very large.
pub const CALL_DEADLINE_MAX: Duration = Duration::from_secs(3600);

/// The first size of the two buffers of a connection. Most connections carry only heartbeats.
const BUFFER_BYTES: usize = 1024;

pub(crate) type Frames<S, Item, SinkItem> = Transport<S, Item, SinkItem, Postcard<Item, SinkItem>>;

/// The beginning of tarpc's `ClientMessage`.
#[derive(Deserialize)]
enum Call {
    /// The deadline is the first field.
    Request(Duration),
    Cancel,
}

/// postcard as a codec for tokio-serde.
pub struct Postcard<Item, SinkItem> {
    /// The incoming frames are calls.
    is_served: bool,
    _items: PhantomData<fn() -> (Item, SinkItem)>,
}

impl<Item, SinkItem> Postcard<Item, SinkItem> {
    fn new(is_served: bool) -> Self {
        Postcard { is_served, _items: PhantomData }
    }
}

impl<Item: for<'de> Deserialize<'de>, SinkItem> tokio_serde::Deserializer<Item> for Postcard<Item, SinkItem> {
    type Error = io::Error;
    fn deserialize(self: Pin<&mut Self>, frame: &BytesMut) -> io::Result<Item> {
        let malformed = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        if self.is_served
            && let (Call::Request(deadline), _) = postcard::take_from_bytes(frame).map_err(malformed)?
            && deadline > CALL_DEADLINE_MAX
        {
            let what = format!("a call that may take {} s, more than {}", deadline.as_secs(), CALL_DEADLINE_MAX.as_secs());
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        postcard::from_bytes(frame).map_err(malformed)
    }
}

impl<Item, SinkItem: Serialize> tokio_serde::Serializer<SinkItem> for Postcard<Item, SinkItem> {
    type Error = io::Error;
    fn serialize(self: Pin<&mut Self>, item: &SinkItem) -> io::Result<Bytes> {
        let mut frame = Vec::with_capacity(BUFFER_BYTES / 4);
        postcard::to_extend(item, &mut frame).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        Ok(Bytes::from(frame))
    }
}

/// A tarpc transport over `io` for the calling side.
pub fn transport<S, Item, SinkItem>(io: S) -> Frames<S, Item, SinkItem>
where
    S: AsyncRead + AsyncWrite,
    Item: for<'de> Deserialize<'de>,
    SinkItem: Serialize,
{
    transport_of(io, FRAME_BYTES_MAX)
}

/// Like `transport`, with frames of up to `frame_bytes_max`. Both sides must use the same limit. A larger frame closes the connection.
pub fn transport_of<S, Item, SinkItem>(io: S, frame_bytes_max: usize) -> Frames<S, Item, SinkItem>
where
    S: AsyncRead + AsyncWrite,
    Item: for<'de> Deserialize<'de>,
    SinkItem: Serialize,
{
    serde_transport::new(framed(io, frame_bytes_max), Postcard::new(false))
}

/// Like `transport_of`, for the called side. A call with a longer deadline than `CALL_DEADLINE_MAX` closes the connection.
pub fn serving<S, Item, SinkItem>(io: S, frame_bytes_max: usize) -> Frames<S, Item, SinkItem>
where
    S: AsyncRead + AsyncWrite,
    Item: for<'de> Deserialize<'de>,
    SinkItem: Serialize,
{
    serde_transport::new(framed(io, frame_bytes_max), Postcard::new(true))
}

fn framed<S: AsyncRead + AsyncWrite>(io: S, frame_bytes_max: usize) -> Framed<S, LengthDelimitedCodec> {
    Framed::with_capacity(io, LengthDelimitedCodec::builder().max_frame_length(frame_bytes_max).new_codec(), BUFFER_BYTES)
}
