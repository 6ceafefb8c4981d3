//! The names of the server-sent events with the output of a run.

/// The data is text from this stream.
pub const STDOUT: &str = "stdout";
pub const STDERR: &str = "stderr";
/// The data is the number of bytes that are missing here.
pub const DROPPED: &str = "dropped";
/// The last event. The data is the run, as JSON.
pub const END: &str = "end";

/// With this header, a client asks for the field [`BYTES`].
pub const BYTES_HEADER: &str = "X-Chrono-Flow-Bytes";
/// The field with the exact output in Base64, if the data differs from it. Events can't carry a CR or invalid UTF-8.
pub const BYTES: &str = "bytes";
