//! The request to stop. All parts of the program can wait for it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

/// Clones share the request.
#[derive(Clone)]
pub struct Shutdown(Arc<watch::Sender<bool>>);

impl Default for Shutdown {
    fn default() -> Shutdown {
        Shutdown(Arc::new(watch::Sender::new(false)))
    }
}

impl Shutdown {
    pub fn request(&self) {
        self.0.send_replace(true);
    }

    pub fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits for the request.
    pub async fn requested(&self) {
        // The sender lives as long as this handle, so waiting can't fail.
        let _ = self.0.subscribe().wait_for(|requested| *requested).await;
    }

    /// Waits for this time, or until the request.
    pub async fn pause(&self, time: Duration) {
        tokio::select! {
            biased;
            () = tokio::time::sleep(time) => {}
            () = self.requested() => {}
        }
    }
}
