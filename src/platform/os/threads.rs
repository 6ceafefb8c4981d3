//! The threads for the requests of clients. They are apart from those that decide and start runs, so no reader can delay a fire.

use std::cell::OnceCell;
use std::io;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// The threads of all teams together. A team takes only a few of them (`team_threads`).
const BLOCKING_THREADS_MAX: usize = 256;

thread_local! {
    /// On a thread for requests: the runtime of the rest of the node.
    static NODE: OnceCell<Handle> = const { OnceCell::new() };
}

/// Dropping it ends the requests.
pub struct RequestThreads(Option<Runtime>);

impl RequestThreads {
    /// Must be called on the runtime of the node.
    pub fn start() -> io::Result<RequestThreads> {
        let node = Handle::current();
        let mut builder = Builder::new_multi_thread();
        builder.thread_name("requests").max_blocking_threads(BLOCKING_THREADS_MAX).enable_all();
        builder.on_thread_start(move || NODE.with(|own| drop(own.set(node.clone()))));
        Ok(RequestThreads(Some(builder.build()?)))
    }

    pub fn handle(&self) -> &Handle {
        self.0.as_ref().expect("only `drop` takes the runtime").handle()
    }
}

impl Drop for RequestThreads {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

pub fn is_for_requests() -> bool {
    NODE.with(|node| node.get().is_some())
}

/// Opens a connection that the engine shares. It stays with the runtime that has opened it, so that must not be the one for requests.
pub async fn off_requests<T: Send + 'static>(connect: impl Future<Output = T> + Send + 'static) -> T {
    let Some(node) = NODE.with(|node| node.get().cloned()) else { return connect.await };
    match AbortOnDropHandle::new(node.spawn(connect)).await.map_err(|error| error.try_into_panic()) {
        Ok(connected) => connected,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The node is stopping, and its requests end with it.
        Err(Err(_)) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_request_opens_shared_connections_on_the_threads_of_the_node() {
        let threads = RequestThreads::start().unwrap();
        let request = async { (is_for_requests(), off_requests(async { is_for_requests() }).await) };
        assert_eq!(threads.handle().spawn(request).await.unwrap(), (true, false));
    }
}
