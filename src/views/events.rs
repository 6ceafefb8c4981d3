//! The names of the server-sent events with the output of a run.

/// The data is text from this stream.
pub const STDOUT: &str = "stdout";
pub const STDERR: &str = "stderr";
/// The data is the number of bytes that are missing here.
pub const DROPPED: &str = "dropped";
/// The last event. The data is the run, as JSON.
pub const END: &str = "end";
