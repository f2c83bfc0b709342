//! Tries a service once, as a client would. Drills measure outages with it, and checks decide whether a server works.

use crate::{
    interfaces,
    script::{Invocation, Script},
};
use host::sockets::Protocol;
use process::{End, Program};
use reqwest::{Client, Url, redirect::Policy};
use std::{
    error::Error,
    fmt, io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
    time::timeout,
};

/// The timeout for a TCP connection from the loopback address to a server on this node. It is short, because such a connection succeeds
/// either at once or not at all.
const LOOPBACK_CONNECT_TIMEOUT: Duration = Duration::from_millis(20);

/// A way to try a service.
#[derive(Clone, Debug)]
pub struct Probe(Kind);

#[derive(Clone, Debug)]
enum Kind {
    /// Any status below 400 is an answer.
    Http(Url),
    /// The same from the server at this address, whatever the URL's name resolves to, and whatever certificate it has.
    HttpAt(Url, IpAddr),
    /// `HOST:PORT` accepts a connection.
    Tcp(String),
    /// The server also reacts to the connection. The kernel alone accepts one for a server that hangs.
    Reaction(SocketAddr),
    /// Sends this UDP datagram to the address. Any reply counts as a success, whatever it contains.
    Datagram(TestDatagram, SocketAddr),
    /// A shell command exits with 0.
    Command(Script),
    /// A network interface of this node is up, and has a carrier.
    Interface(String),
}

/// The kind of datagram that is sent to test a UDP server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TestDatagram {
    /// A datagram without a payload. It is not a request in any protocol, but it takes up space in the server's receive queue, so the check
    /// can see whether the server reads it.
    Empty,
    /// A DNS query that a name server answers or refuses by itself, without asking another name server.
    DnsQuery,
}

impl TestDatagram {
    /// Returns whether a healthy server is expected to reply to this kind of datagram.
    pub(crate) fn is_answered(self) -> bool {
        self == Self::DnsQuery
    }

    /// Sends this datagram from a new UDP socket, and returns that socket so that the caller can wait for the reply. The socket is not
    /// connected, because a server may reply from another address or port.
    pub(crate) fn send(self, to: SocketAddr) -> io::Result<UdpSocket> {
        let bytes: &[u8] = match self {
            Self::Empty => b"",
            // A DNS query for the TXT record of version.bind in the class CHAOS, with recursion turned off (RFC 1035, 4.1; RFC 4892, 2.2).
            Self::DnsQuery => b"sy\0\0\0\x01\0\0\0\0\0\0\x07version\x04bind\0\0\x10\0\x03",
        };
        let socket = match to {
            SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)),
            SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)),
        }?;
        socket.send_to(bytes, to).map(|_| socket)
    }

    /// Sends a second DNS query, for the address of `localhost`. Does nothing if the test datagram is not a DNS query.
    ///
    /// The second query is needed because BIND answers the first one, for `version.bind`, only three times a second. A server that does not
    /// know `localhost` may log or forward the second query, so a health check sends it only if the first has had no reply.
    pub(crate) fn send_fallback_dns_query(
        self,
        socket: &UdpSocket,
        to: SocketAddr,
    ) -> io::Result<()> {
        let query = b"sz\0\0\0\x01\0\0\0\0\0\0\x09localhost\0\0\x01\0\x01";
        match self {
            Self::Empty => Ok(()),
            Self::DnsQuery => socket.send_to(query, to).map(drop),
        }
    }

    async fn exchange(self, to: SocketAddr) -> io::Result<()> {
        let socket = self.send(to)?;
        self.send_fallback_dns_query(&socket, to)?;
        socket.set_nonblocking(true)?;
        let socket = tokio::net::UdpSocket::from_std(socket)?;
        socket.recv_from(&mut [0; 1]).await.map(drop)
    }
}

impl Probe {
    /// Parses `http://…`, `https://…` or `tcp://HOST:PORT`.
    ///
    /// # Errors
    /// The text is none of them.
    pub fn of_url(text: &str) -> Result<Self, String> {
        let wrong = || "expected http://…, https://… or tcp://HOST:PORT".to_owned();
        let url = Url::parse(text).map_err(|_| wrong())?;
        match (url.scheme(), url.host_str(), url.port()) {
            ("http" | "https", ..) => Ok(Self(Kind::Http(url.clone()))),
            ("tcp", Some(host), Some(port)) => Ok(Self(Kind::Tcp(format!("{host}:{port}")))),
            _ => Err(wrong()),
        }
    }

    /// Returns the probe that runs a shell command.
    #[must_use]
    pub fn of_command(line: &str) -> Self {
        Self::of_command_as(line, None)
    }

    pub(crate) fn of_command_as(line: &str, user: Option<&str>) -> Self {
        let (line, user) = (line.to_owned(), user.map(str::to_owned));
        Self(Kind::Command(Script { line, user }))
    }

    pub(crate) fn of_interface(name: &str) -> Self {
        Self(Kind::Interface(name.to_owned()))
    }

    pub(crate) fn is_interface(&self) -> bool {
        matches!(self.0, Kind::Interface(_))
    }

    pub(crate) fn of_url_at(url: Url, ip: IpAddr) -> Self {
        Self(Kind::HttpAt(url, ip))
    }

    pub(crate) fn of_port(address: SocketAddr) -> Self {
        Self(Kind::Reaction(address))
    }

    pub(crate) fn new_udp_probe(datagram: TestDatagram, address: SocketAddr) -> Self {
        Self(Kind::Datagram(datagram, address))
    }

    pub(crate) fn udp_datagram_and_target(&self) -> Option<(TestDatagram, SocketAddr)> {
        match self.0 {
            Kind::Datagram(datagram, address) => Some((datagram, address)),
            _ => None,
        }
    }

    /// Returns the protocol and the address if this probe only tests a port, with a TCP connection or an empty UDP datagram. Returns `None`
    /// for all other probes, such as HTTP requests, DNS queries and commands.
    pub(crate) fn target_if_port_only_probe(&self) -> Option<(Protocol, SocketAddr)> {
        match self.0 {
            Kind::Reaction(address) => Some((Protocol::Tcp, address)),
            Kind::Datagram(TestDatagram::Empty, address) => Some((Protocol::Udp, address)),
            _ => None,
        }
    }

    /// Returns whether it runs a command.
    #[must_use]
    pub fn is_command(&self) -> bool {
        matches!(self.0, Kind::Command(_))
    }

    /// Returns the address that it asks, if that is fixed.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        match &self.0 {
            Kind::HttpAt(url, ip) => Some(SocketAddr::new(*ip, url.port_or_known_default()?)),
            Kind::Reaction(address) | Kind::Datagram(_, address) => Some(*address),
            _ => None,
        }
    }

    /// Returns what tries it, each time over a new connection and for at most `limit`. A web server logs the name `asker`.
    ///
    /// # Errors
    /// The client for HTTP cannot be set up.
    pub fn prepare(&self, asker: &str, limit: Duration) -> Result<Trier, String> {
        let builder = || {
            // This fails if a provider is installed already; any provider will do.
            #[expect(deprecated, reason = "ring builds far faster than aws-lc")]
            let _ = rustls::crypto::ring::default_provider().install_default();
            Client::builder()
                .user_agent(asker)
                .no_proxy()
                .pool_max_idle_per_host(0)
                .redirect(Policy::none())
        };
        let builder = match &self.0 {
            // A machine without certificates can still speak plain HTTP.
            Kind::Http(url) if url.scheme() == "http" => Some(builder().tls_certs_only([])),
            Kind::Http(_) => Some(builder()),
            Kind::HttpAt(url, ip) => Some(
                builder()
                    .tls_danger_accept_invalid_certs(true)
                    .resolve(url.host_str().unwrap_or_default(), SocketAddr::new(*ip, 0)),
            ),
            _ => None,
        };
        let client = builder.map(reqwest::ClientBuilder::build).transpose();
        Ok(Trier {
            kind: self.0.clone(),
            client: client.map_err(|error| cause(&error))?,
            limit,
        })
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Http(url) | Kind::HttpAt(url, _) => {
                let mut url = url.clone();
                let _ = url.set_password(None);
                if url
                    .query()
                    .is_some_and(|it| cib::secrets::must_hide("", it))
                {
                    url.set_query(None);
                }
                url.fmt(f)
            }
            Kind::Tcp(address) => write!(f, "tcp://{address}"),
            Kind::Reaction(address) => write!(f, "tcp://{address}"),
            Kind::Datagram(TestDatagram::Empty, address) => write!(f, "udp://{address}"),
            Kind::Datagram(TestDatagram::DnsQuery, address) => write!(f, "dns://{address}"),
            Kind::Command(script) => write!(f, "'{}'", script.line),
            Kind::Interface(name) => write!(f, "the interface {name}"),
        }
    }
}

/// A probe that is ready for use.
#[derive(Clone, Debug)]
pub struct Trier {
    kind: Kind,
    client: Option<Client>,
    limit: Duration,
}

impl Trier {
    /// Tries the service once.
    ///
    /// # Errors
    /// It has not answered as it should; the text says how.
    pub async fn attempt(&self) -> Result<(), String> {
        let in_words = |error: io::Error| error.to_string();
        match &self.kind {
            Kind::Command(script) => run(script, self.limit).await,
            Kind::Interface(name) => interfaces::works(name),
            Kind::Http(url) | Kind::HttpAt(url, _) => self.in_time(self.get(url)).await?,
            Kind::Tcp(address) => {
                let connected = self.in_time(TcpStream::connect(address)).await?;
                connected.map(drop).map_err(in_words)
            }
            Kind::Reaction(address) => self.in_time(provoke(*address)).await?.map_err(in_words),
            Kind::Datagram(datagram, address) => {
                let answered = self.in_time(datagram.exchange(*address)).await?;
                answered.map_err(in_words)
            }
        }
    }

    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Result<T, String> {
        let ended = timeout(self.limit, work).await;
        ended.map_err(|_| "no answer".to_owned())
    }

    async fn get(&self, url: &Url) -> Result<(), String> {
        let client = self.client.as_ref().ok_or("there is no client for HTTP")?;
        let answer = client.get(url.clone()).send().await;
        match answer.map_err(|error| cause(&error))?.status() {
            status if status.as_u16() < 400 => Ok(()),
            status => Err(format!("HTTP status {status}")),
        }
    }
}

/// Connects, says that nothing will be sent, and waits until the server greets or hangs up.
async fn provoke(address: SocketAddr) -> io::Result<()> {
    let mut stream = match timeout(LOOPBACK_CONNECT_TIMEOUT, connect_from_loopback(address)).await {
        Ok(Ok(stream)) => stream,
        // The connection from the loopback address has failed: the server is on another node, or a firewall or a container's network blocks
        // that source. Connect from the default source address instead.
        _ => TcpStream::connect(address).await?,
    };
    // An error is a reaction too: some servers reset a connection in place of closing it.
    if stream.shutdown().await.is_ok() {
        let _ = stream.read(&mut [0; 1024]).await;
    }
    Ok(())
}

/// Connects to a server on this node, with the loopback address as the source. Servers such as MariaDB block a source address after too
/// many connections that send nothing, but they never block loopback. A block of any other address of this node would also lock out real
/// clients that use that address.
async fn connect_from_loopback(address: SocketAddr) -> io::Result<TcpStream> {
    // Return an error early if the server is not on this node: a socket can only be bound to a local address.
    UdpSocket::bind((address.ip(), 0))?;
    let (socket, loopback) = match address {
        SocketAddr::V4(_) => (TcpSocket::new_v4()?, IpAddr::from(Ipv4Addr::LOCALHOST)),
        SocketAddr::V6(_) => (TcpSocket::new_v6()?, IpAddr::from(Ipv6Addr::LOCALHOST)),
    };
    socket.bind(SocketAddr::new(loopback, 0))?;
    socket.connect(address).await
}

async fn run(script: &Script, limit: Duration) -> Result<(), String> {
    let program = |it: Invocation| {
        let program = Program::new(it.program).args(it.arguments).clear_env();
        let variables = it.environment.into_iter();
        variables
            .fold(program, |program, (name, value)| program.env(name, value))
            .deadline(limit)
    };
    // The shell also runs a script that names no interpreter, and says why something cannot be run.
    let ended = match script.directly().and_then(|it| program(it).spawn().ok()) {
        Some(running) => running.wait().await.map_err(|error| error.to_string())?,
        None => {
            let ended = program(script.in_shell()?).run().await;
            ended.map_err(|error| error.to_string())?
        }
    };
    match ended.end {
        End::Exited(0) => Ok(()),
        End::Exited(code) => {
            let said = cib::secrets::hidden_in(&ended.stderr.text(), [("", &*script.line)]);
            let last = said.lines().last().map(|line| format!(": {line}"));
            Err(format!("exit code {code}{}", last.unwrap_or_default()))
        }
        End::Signalled(number) => Err(format!(
            "it was killed by {}",
            crate::programs::signal_name(number)
        )),
        End::TimedOut | End::Cancelled => Err("it did not finish".to_owned()),
    }
}

fn cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{BufRead as _, BufReader, Write as _},
        net::TcpListener,
        thread,
    };

    fn attempt(probe: &Probe, limit_ms: u64) -> Result<(), String> {
        let runtime = client::agents::runtime().unwrap();
        let trier = probe.prepare("test", Duration::from_millis(limit_ms));
        runtime.block_on(trier.unwrap().attempt())
    }

    #[test]
    fn probes_are_urls_and_show_no_password() {
        let shown = |text| Probe::of_url(text).map(|probe| probe.to_string());
        assert_eq!(shown("tcp://[::1]:5432").unwrap(), "tcp://[::1]:5432");
        assert_eq!(shown("http://me:secret@site/").unwrap(), "http://me@site/");
        assert_eq!(shown("http://site/?a=1&token=x").unwrap(), "http://site/");
        for wrong in ["site:80", "tcp://site", "ftp://site/", ""] {
            assert!(shown(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_command_does_not_find_itself_among_the_processes() {
        // The brackets keep grep from finding its own arguments.
        let line = ": 4f1c9e; cat /proc/[0-9]*/cmdline 2>/dev/null | grep -qa '4f1c9[e]'";
        let result = attempt(&Probe::of_command(line), 20_000);
        assert_eq!(result, Err("exit code 1".to_owned()));
    }

    #[test]
    fn a_port_that_only_the_kernel_serves_gives_no_answer() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let probe = Probe::of_port(listener.local_addr().unwrap());
        assert_eq!(attempt(&probe, 200), Err("no answer".to_owned()));
        thread::spawn(move || listener.incoming().for_each(drop));
        assert_eq!(attempt(&probe, 20_000), Ok(()));
    }

    #[test]
    fn a_name_is_sent_to_the_server_but_never_looked_up() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let answer = b"HTTP/1.0 503 Service Unavailable\r\n\r\n";
            stream.write_all(answer).unwrap();
            head
        });
        let host = format!("shop.invalid:{}", address.port());
        let url = Url::parse(&format!("http://{host}/health")).unwrap();
        let result = attempt(&Probe::of_url_at(url, address.ip()), 20_000);
        assert_eq!(result.unwrap_err(), "HTTP status 503 Service Unavailable");
        assert!(server.join().unwrap().contains(&format!("host: {host}")));
    }
}
