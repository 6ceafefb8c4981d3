//! The sender of a request.

/// The sender of a request, for the audit and for idempotency.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Requester {
    pub author: String,
    /// The address of the client. Empty for requests that the program makes itself: the audit ignores them.
    pub address: String,
    /// Identifies the request if the client may repeat it: method, path and `Idempotency-Key`.
    pub key: Option<String>,
}
