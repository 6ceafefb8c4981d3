//! The functions of releases for plain text between nodes with a secret. Here, such a node uses TLS or is refused.

use std::sync::Arc;

use crate::auth::credentials::{CredentialFiles, Credentials};
use crate::auth::handshake::Name;
use crate::auth::secret::ClusterSecret;
use chrono_flow_platform::tls::certificate::ShownCertificate;

#[doc(hidden)]
impl Credentials {
    pub fn of_files(
        files: &CredentialFiles,
        _: Option<Arc<ClusterSecret>>,
        name: Name,
    ) -> anyhow::Result<(Arc<Credentials>, ShownCertificate)> {
        Credentials::from_files(files, name)
    }

    /// Like `new`, so a node with a secret uses TLS. Panics if `new` fails.
    pub fn before_tls(secret: Option<Arc<ClusterSecret>>, name: Name) -> Arc<Credentials> {
        Credentials::new(secret, name).expect("a node can sign its own certificate")
    }

    /// Changes nothing, because a node with a certificate always refuses plain text.
    pub fn refusing_plain(self: Arc<Credentials>) -> Arc<Credentials> {
        self
    }
}

pub mod callers {
    pub use crate::auth::callers::*;

    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
    pub enum Lag {
        Plain,
        OldSecret,
    }

    #[doc(hidden)]
    impl Callers {
        pub fn names(&self, wanted: Lag) -> Vec<String> {
            match wanted {
                Lag::Plain => Vec::new(),
                Lag::OldSecret => self.with_old_secret(),
            }
        }
    }
}

/// With a secret, both functions fail. If they ignored it, they would accept everybody.
pub mod handshake {
    use tokio::io::{AsyncRead, AsyncWrite};

    use crate::auth::handshake as current;
    use crate::auth::secret::ClusterSecret;
    use chrono_flow_model::ClusterId;

    pub use current::*;

    pub async fn dial<S>(stream: &mut S, secret: Option<&ClusterSecret>, hello: &Hello) -> Result<(), HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        if secret.is_some() { Err(HandshakeError::Plain) } else { current::dial(stream, hello).await }
    }

    pub async fn accept<S>(
        stream: &mut S,
        secret: Option<&ClusterSecret>,
        cluster: Option<ClusterId>,
        services: &[Service],
    ) -> Result<Hello, HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        if secret.is_some() { Err(HandshakeError::Plain) } else { current::accept(stream, cluster, services, |_| true).await }
    }
}
