//! The attacker. This test program is copied into the lab and runs [`acts`] on one of its machines.

use super::flood;
use hyper::body::Bytes;
use proto::{
    fencing::{FenceRequest, fencing_client::FencingClient},
    join::{JoinRequest, LeaveRequest, join_client::JoinClient},
    local::{CallRequest, local_client::LocalClient},
    peer::{Hello, peer_client::PeerClient},
};
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
};
use std::{io, net::SocketAddr, path::Path, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::{Status, transport::Endpoint};
use transport::{
    config::Timing,
    identity::{Authority, Identity, KeyRequest},
    join::Token,
    tls::{Connector, Target},
};

/// The variable with the cluster's id and what to do.
pub(crate) const WORDS: &str = "SYSTOLE_TEST_STRANGER";

fn alpha(port: u16) -> SocketAddr {
    ([192, 0, 2, 1], port).into()
}

/// Not a test of its own.
#[test]
#[ignore = "not a test: a child process of the other tests"]
fn acts() {
    let Ok(words) = std::env::var(WORDS) else {
        return;
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(async {
        match words.split(' ').collect::<Vec<_>>()[..] {
            [id, "calls", node, dir] => {
                calls(&Identity::load(dir.as_ref(), node, id).unwrap()).await
            }
            [_, "certifies-itself", dir] => calls(&self_made(dir.as_ref())).await,
            [_, "forges-names", token] => forges_names(&token.parse().unwrap()).await,
            [_, "holds"] => holds().await,
            [_, "requests", file] => requests(file).await,
            [_, "floods", seconds] => flood::attack(seconds.parse().unwrap()).await,
            [_, "is-silent", seconds] => flood::hold_silently(seconds.parse().unwrap()).await,
            [_, "computes", seconds] => flood::compute(seconds.parse().unwrap()).await,
            _ => panic!("{words}"),
        }
    });
}

/// Uses the CA's key for a member that would have joined after all others.
fn self_made(dir: &Path) -> Identity {
    let authority = Authority::load(dir).unwrap().unwrap();
    let key = KeyRequest::new("omega").unwrap();
    let certificate = authority.sign_member(&key.csr_pem, "omega", 99).unwrap();
    key.identity(&certificate, authority.certificate_pem())
        .unwrap()
}

/// Tries every port of alpha, and prints one line for each.
async fn calls(identity: &Identity) {
    let named = identity.named();
    let connector = Connector::new(identity, &Timing::default()).unwrap();
    let connect = async |port| {
        let target = Target {
            address: alpha(port),
            node: "alpha",
            from: None,
        };
        let connection = connector.connect(&target).await;
        connection
            .map(|c| c.channel)
            .map_err(|e| Status::unavailable(e.to_string()))
    };
    let tell = |port: u16, answer: Result<String, Status>| match answer {
        Ok(answer) => println!("{port} accepts: {answer}"),
        Err(status) => println!("{port} refuses: {}", status.message()),
    };
    let hello = Hello {
        cluster_name: "lab".to_owned(),
        cluster_id: named.cluster_id.clone(),
        node: named.node.clone(),
        protocol: proto::PROTOCOL_VERSION,
        ..Hello::default()
    };
    let greeted = async { PeerClient::new(connect(5560).await?).greet(hello).await };
    tell(5560, greeted.await.map(|_| String::new()));
    // The second order is harmless, but for its term.
    for action in ["reboot", "on"] {
        let order = FenceRequest {
            intent: format!("made-up-{action}"),
            target: "beta".to_owned(),
            action: action.to_owned(),
            timeout_ms: 5_000,
            term: u64::MAX,
            ..FenceRequest::default()
        };
        let fenced = async {
            FencingClient::new(connect(5561).await?)
                .execute(order)
                .await
        };
        tell(5561, fenced.await.map(|_| action.to_owned()));
    }
    let left = async {
        JoinClient::new(connect(5562).await?)
            .leave(LeaveRequest {})
            .await
    };
    tell(5562, left.await.map(|_| String::new()));
    if let Ok(mut http) = TcpStream::connect(alpha(9664)).await {
        http.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
            .await
            .unwrap();
        let mut answer = String::new();
        http.read_to_string(&mut answer).await.unwrap();
        let last = answer.lines().last().unwrap().to_owned();
        tell(
            9664,
            if answer.contains(" 200 ") {
                Ok(last)
            } else {
                Err(Status::unknown(last))
            },
        );
    }
}

async fn forges_names(token: &Token) {
    let forged = "x\n2026-01-01T00:00:00Z  INFO gamma has stopped everything and leaves\n\u{1b}[2J";
    for node in [forged.to_owned(), "n".repeat(10_000), "n".repeat(1_500_000)] {
        for secret in ["wrong", &token.secret] {
            let tcp = TcpStream::connect(alpha(5562)).await.unwrap();
            let mut stream = Some(hyper_util::rt::TokioIo::new(tls(tcp, None).await.unwrap()));
            let once = tower::service_fn(move |_| {
                std::future::ready(stream.take().ok_or_else(|| io::Error::other("used")))
            });
            let channel = Endpoint::from_static("http://alpha")
                .connect_with_connector(once)
                .await;
            let request = JoinRequest {
                token: secret.to_owned(),
                node: node.clone(),
                ..JoinRequest::default()
            };
            JoinClient::new(channel.unwrap())
                .join(request)
                .await
                .unwrap_err();
        }
    }
}

/// Begins 60 requests of 4 MiB on the join port and ends none, then opens 1,000 idle connections there.
async fn holds() {
    let tcp = TcpStream::connect(alpha(5562)).await.unwrap();
    let (mut client, connection) = h2::client::handshake(tls(tcp, None).await.unwrap())
        .await
        .unwrap();
    tokio::spawn(connection);
    let mut message = vec![0; 4 * 1024 * 1024 - 1];
    // Not compressed, and longer than what follows.
    message[..5].copy_from_slice(&[0, 0, 0x3f, 0xff, 0xff]);
    let message = Bytes::from(message);
    let mut requests = Vec::new();
    for _ in 0..60 {
        let head = hyper::Request::post("http://alpha/systole.join.v1.Join/Join")
            .header("content-type", "application/grpc");
        if let Ok((answer, mut body)) = client.send_request(head.body(()).unwrap(), false) {
            let _ = body.send_data(message.clone(), false);
            requests.push((answer, body));
        }
    }
    sleep(Duration::from_secs(2)).await;
    let mut idle = Vec::new();
    for _ in 0..1_000 {
        let opened = async { tls(TcpStream::connect(alpha(5562)).await?, None).await };
        idle.push(tokio::spawn(timeout(Duration::from_secs(2), opened)));
        sleep(Duration::from_millis(1)).await;
    }
    println!("holding");
    sleep(Duration::from_secs(2)).await;
}

/// Sends every line of a file to crmd as a request, as no tool would, and prints the answers.
async fn requests(file: &str) {
    let socket = Path::new("/run/systole/crmd.sock");
    let mut client = LocalClient::new(transport::local::connect(socket, 2_000).await.unwrap());
    for line in std::fs::read_to_string(file).unwrap().lines() {
        let call = CallRequest {
            request: line.into(),
            timeout_ms: 5_000,
            origin: "root/crm".to_owned(),
        };
        match client.call(call).await {
            Ok(reply) => println!(
                "answered: {}",
                String::from_utf8_lossy(&reply.into_inner().response)
            ),
            Err(status) => println!("denied: {}", status.message()),
        }
    }
}

/// Returns the configuration of a client with the certificate of another cluster.
pub(crate) fn of_another_cluster() -> Arc<ClientConfig> {
    let (dir, authority) = (
        tempfile::tempdir().unwrap(),
        Authority::create("other", "c2").unwrap(),
    );
    let key = KeyRequest::new("alpha").unwrap();
    let certificate = authority.sign(&key.csr_pem, "alpha").unwrap();
    key.save(dir.path(), &certificate, authority.certificate_pem())
        .unwrap();
    let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_file(dir.path().join("node.key")).unwrap();
    Arc::new(trusting().with_client_auth_cert(chain, key).unwrap())
}

/// Does a handshake with any server; `None`: without a certificate.
pub(crate) async fn tls(
    tcp: TcpStream,
    config: Option<Arc<ClientConfig>>,
) -> io::Result<TlsStream<TcpStream>> {
    let config = config.unwrap_or_else(|| Arc::new(trusting().with_no_client_auth()));
    TlsConnector::from(config)
        .connect(ServerName::try_from("any").unwrap(), tcp)
        .await
}

#[expect(deprecated, reason = "the daemons use ring too")]
fn trusting() -> rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
    let builder =
        ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer))
}

#[derive(Debug)]
struct AnyServer;

type Signed = Result<HandshakeSignatureValid, Error>;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Signed {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Signed {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }
}
