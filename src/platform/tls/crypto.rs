//! The algorithms of all TLS connections.

use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

#[expect(deprecated, reason = "ring has no post-quantum key exchange, but the other provider is a large build of C")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
