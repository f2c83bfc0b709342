//! Starts the tasks of a daemon.

use std::pin::Pin;
use tokio::task::JoinHandle;

/// Starts a task, as [`tokio::spawn`] does.
///
/// tokio's code for a task is compiled four times for each type of future. Here the future is boxed, so all tasks with the same
/// output share that code.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    let work: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(work);
    tokio::spawn(work)
}
