//! The daemons' Unix sockets. A caller is identified by its kernel credentials, never by what it says
//! itself. Root, the daemon's own user and members of group `haclient` are allowed.
//!
//! ```no_run
//! # async fn f(config: transport::config::Config) -> Result<(), Box<dyn std::error::Error>> {
//! use transport::local::{self, LocalListener};
//! let incoming = LocalListener::bind(&config.paths.crmd_socket())?;
//! // Server::builder().add_service(…).serve_with_incoming(incoming).await?;
//! // in a call: let caller = local::caller(request.extensions())?;
//! let channel = local::connect(&config.paths.crmd_socket(), config.timing.local_connect_timeout_ms).await?;
//! // let client = proto::local::local_client::LocalClient::new(channel);
//! # Ok(()) }
//! ```

mod connector;
mod places;
mod users;

use crate::{durable::FileError, log::Throttle};
pub use connector::{LocalConnector, LocalSockets, Pipe, connect, kernel};
use nix::unistd::{Gid, Group, Uid, chown};
use places::Places;
use std::{
    io,
    os::unix::fs::{FileTypeExt, PermissionsExt},
    path::{Path, PathBuf},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{UnixListener, UnixStream},
    sync::{OwnedSemaphorePermit, mpsc},
    task::JoinSet,
    time::sleep,
};
use tonic::{Extensions, Status, transport::server::Connected};
use tracing::warn;
pub use users::reserve_threads;
use users::{Topic, in_group};

/// Members of this group have the same rights as root (as with Pacemaker).
pub const GROUP: &str = "haclient";

/// Why a socket cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// Another daemon already answers on it.
    #[error("{}: another daemon answers on this socket", .0.display())]
    InUse(PathBuf),
    /// Something else exists at its path.
    #[error("{}: this is not a socket and will not be replaced; remove it", .0.display())]
    NotASocket(PathBuf),
    /// The kernel reported an error.
    #[error(transparent)]
    File(#[from] FileError),
    /// Nobody listens on it.
    #[error("{daemon} is not running on this node: start it with `systole cluster start` ({}){}", path.display(), last_start(path))]
    NotRunning {
        /// `crmd` or `stonithd`.
        daemon: String,
        /// Its socket.
        path: PathBuf,
    },
    /// This user is not allowed to use it.
    #[error("no permission for {}: only root and members of group {GROUP} may use it", .0.display())]
    Denied(PathBuf),
    /// The daemon does not answer.
    #[error("{daemon} does not answer on {} within {ms} ms: see its log", path.display())]
    Silent {
        /// `crmd` or `stonithd`.
        daemon: String,
        /// Its socket.
        path: PathBuf,
        /// The time limit.
        ms: u64,
    },
}

/// The caller's identity from the kernel; tonic adds it to the extensions of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// User id.
    pub uid: u32,
    /// The user's group id when it connected.
    pub gid: u32,
    /// Process id, if the kernel knows it in this namespace.
    pub pid: Option<i32>,
    /// Whether `haclient` is the user's main group or an additional one.
    pub in_group: bool,
}

/// Checks whether a caller is allowed.
///
/// # Errors
/// PERMISSION_DENIED with a text that says who is allowed.
pub fn authorise(caller: &Caller) -> Result<(), Status> {
    if is_free(caller) || caller.in_group {
        return Ok(());
    }
    if let Some(text) = users::why_unknown(caller.uid) {
        return Err(Status::permission_denied(text));
    }
    let own = Uid::effective().as_raw();
    Err(Status::permission_denied(format!(
        "user {} is not allowed: only root, user {own} and members of group {GROUP} may use this socket",
        users::describe(caller.uid)
    )))
}

/// Returns whether a caller is root or the daemon's own user, to whom access control lists do not apply.
#[must_use]
pub fn is_free(caller: &Caller) -> bool {
    caller.uid == 0 || caller.uid == Uid::effective().as_raw()
}

/// Returns the names of a caller's user and of that user's groups. Root is not looked up: agents call as root, and must not
/// wait for a directory server.
///
/// # Errors
/// PERMISSION_DENIED if the system cannot look them up.
pub async fn names(caller: Caller) -> Result<(String, Vec<String>), Status> {
    if caller.uid == 0 {
        return Ok(("root".to_owned(), vec!["root".to_owned()]));
    }
    match users::look_up(caller.uid, Topic::Names, move || users::names(caller.uid)).await {
        Some(Some(names)) => Ok(names),
        _ => Err(Status::permission_denied(format!(
            "cannot look up user {} on this host, which is necessary because access control lists are in force",
            caller.uid
        ))),
    }
}

/// Returns the authorised caller of a request.
///
/// # Errors
/// UNAUTHENTICATED if it did not come over a [`LocalListener`], PERMISSION_DENIED as of [`authorise`].
pub fn caller(extensions: &Extensions) -> Result<Caller, Status> {
    let caller = extensions
        .get::<Caller>()
        .ok_or_else(|| Status::unauthenticated("the caller did not come over the local socket"))?;
    authorise(caller)?;
    Ok(*caller)
}

/// Returns the id of the group whose members may use the daemons.
pub(crate) fn group_id() -> Option<Gid> {
    Group::from_name(GROUP).ok().flatten().map(|g| g.gid)
}

/// Yields accepted connections with their callers, for tonic's `serve_with_incoming`.
#[derive(Debug)]
pub struct LocalListener {
    incoming: mpsc::Receiver<LocalStream>,
    _accepting: JoinSet<()>,
}

impl LocalListener {
    /// Wraps connections that do not come from a Unix socket and whose callers are already known.
    #[must_use]
    pub fn of(incoming: mpsc::Receiver<LocalStream>) -> Self {
        Self {
            incoming,
            _accepting: JoinSet::new(),
        }
    }

    /// Listens at `path` (mode 0660, group haclient if it exists). A socket that nobody listens on any more is
    /// replaced. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Another daemon listens there, something else exists there, or the kernel refuses.
    pub fn bind(path: &Path) -> Result<Self, LocalError> {
        clear(path)?;
        let listener =
            UnixListener::bind(path).map_err(|e| FileError::new(path, "listen on", e))?;
        std::fs::set_permissions(path, PermissionsExt::from_mode(0o660))
            .map_err(|e| FileError::new(path, "set the mode of", e))?;
        if let Some(group) = group_id()
            && let Err(error) = chown(path, None, Some(group))
        {
            warn!(
                "{}: cannot change its group to {GROUP}: {error}; only root and this user can use it",
                path.display()
            );
        }
        let (sender, incoming) = mpsc::channel(16);
        let mut accepting = JoinSet::new();
        accepting.spawn(accept(listener, Places::at(path), sender));
        Ok(Self {
            incoming,
            _accepting: accepting,
        })
    }
}

impl tokio_stream::Stream for LocalListener {
    type Item = io::Result<LocalStream>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.incoming.poll_recv(cx).map(|stream| stream.map(Ok))
    }
}

/// The kind of concern by which crmd says that a member answers, but does not accept this node.
pub const REJECTED: &str = "rejected";

/// The header with which crmd marks a document of which access control lists hide a part.
pub const PARTIAL_VIEW: &str = "systole-partial-view";

/// The header with which a remote node marks an answer from its briefing, because it reaches no member.
pub const EXCERPT: &str = "systole-excerpt";

/// Removes a socket left by a daemon that has ended, but nothing else.
fn clear(path: &Path) -> Result<(), LocalError> {
    let metadata = match std::fs::symlink_metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(FileError::new(path, "look at", error).into()),
    };
    if !metadata.file_type().is_socket() {
        return Err(LocalError::NotASocket(path.to_owned()));
    }
    match std::os::unix::net::UnixStream::connect(path) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            std::fs::remove_file(path).map_err(|e| FileError::new(path, "remove", e))?;
            Ok(())
        }
        _ => Err(LocalError::InUse(path.to_owned())),
    }
}

async fn accept(listener: UnixListener, mut places: Places, sender: mpsc::Sender<LocalStream>) {
    let log = Throttle::default();
    loop {
        let accepted = listener.accept().await;
        match accepted.map(|(inner, _)| admitted(inner, &mut places)) {
            Ok(Ok(stream)) => {
                let sender = sender.clone();
                // Sending fails only if the listener is gone.
                tokio::spawn(async move { sender.send(with_group(stream).await).await });
            }
            Ok(Err(reason)) => log.warn(&format!("refused a local connection: {reason}")),
            Err(error) => {
                log.warn(&format!(
                    "cannot accept a local connection: {error}; retrying"
                ));
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// Identifies the caller and finds it a place.
fn admitted(inner: UnixStream, places: &mut Places) -> Result<LocalStream, String> {
    let credentials = inner.peer_cred();
    let credentials =
        credentials.map_err(|e| format!("cannot get the caller's credentials: {e}"))?;
    let caller = Caller {
        uid: credentials.uid(),
        gid: credentials.gid(),
        pid: credentials.pid(),
        in_group: false,
    };
    let mut stream = LocalStream::new(Box::new(inner), caller);
    let full = || format!("user {}: too many connections are open", caller.uid);
    stream._place = places.take(&caller).ok_or_else(full)?;
    Ok(stream)
}

/// Looks up whether the caller is in the group, if that matters.
async fn with_group(mut stream: LocalStream) -> LocalStream {
    let Caller { uid, gid, .. } = stream.caller;
    if !is_free(&stream.caller) {
        let answer = users::look_up(uid, Topic::Membership, move || in_group(uid, gid)).await;
        stream.caller.in_group = answer == Some(true);
    }
    stream
}

/// One accepted connection.
#[derive(Debug)]
pub struct LocalStream {
    inner: Box<dyn Pipe>,
    caller: Caller,
    _place: Vec<OwnedSemaphorePermit>,
}

impl LocalStream {
    /// Wraps a connection whose creator vouches for `caller`.
    #[must_use]
    pub fn new(inner: Box<dyn Pipe>, caller: Caller) -> Self {
        Self {
            inner,
            caller,
            _place: Vec::new(),
        }
    }
}

impl Connected for LocalStream {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller
    }
}

impl AsyncRead for LocalStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl AsyncWrite for LocalStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

fn daemon_of(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default();
    stem.to_string_lossy().into_owned()
}

fn last_start(socket: &Path) -> String {
    let reason = crate::failed_start::reason(socket);
    reason.map_or_else(String::new, |reason| {
        format!("\nIts last start failed: {reason}")
    })
}

fn local_error(path: &Path, error: io::Error) -> LocalError {
    match error.kind() {
        // A daemon that ends resets the connections that it has not accepted yet.
        io::ErrorKind::NotFound
        | io::ErrorKind::ConnectionRefused
        | io::ErrorKind::ConnectionReset => LocalError::NotRunning {
            daemon: daemon_of(path),
            path: path.to_owned(),
        },
        io::ErrorKind::PermissionDenied => LocalError::Denied(path.to_owned()),
        _ => FileError::new(path, "connect to", error).into(),
    }
}

#[cfg(test)]
mod tests;
