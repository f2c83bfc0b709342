use super::*;
use crate::{
    programs::{in_seconds, signal, wait},
    redis::test_server::Server,
};
use rustix::process::Signal;
use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{self, Ipv4Addr},
};

const SERVED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 100);
const HELD: Duration = Duration::from_millis(700);
const SOON: Duration = Duration::from_secs(30);

/// A primary behind a relay whose answers wait for the replica b, and another replica that is not awaited.
struct Site {
    proxy: Proxy,
    order: Order,
    primary: Server,
    replica: Server,
    _stranger: Server,
}

struct Caller(BufReader<net::TcpStream>);

impl Site {
    fn up() -> Option<Self> {
        let primary = Server::start("repl-ping-replica-period 1000")?;
        let order = Order {
            server: Process::with_id(primary.process.id().cast_signed())?,
            pid_file: None,
            listens: [(SERVED, primary.port).into()].into(),
            route: Route {
                mark: Ipv4Addr::LOCALHOST,
                own: Vec::new(),
                nodes: BTreeSet::new(),
                served: [SERVED.into()].into(),
            },
            access: primary.client.access()?,
            awaited: Some([("b".to_owned(), vec!["b".to_owned()])].into()),
            is_draining: false,
        };
        let mut site = Self {
            proxy: Proxy::new(&Call::from_environment()),
            order,
            replica: primary.replica("b"),
            _stranger: primary.replica("stranger"),
            primary,
        };
        assert_eq!(site.obey(), Status::default());
        Some(site)
    }

    fn obey(&mut self) -> Status {
        self.proxy.obey(Some(&self.order))
    }

    fn call(&self, command: &str) -> Caller {
        let stream = net::TcpStream::connect((SERVED, self.primary.port)).unwrap();
        let mut caller = Caller(BufReader::new(stream));
        caller.send(command);
        caller
    }

    fn signal_replica(&self, kind: Signal) {
        signal(self.replica.process.id().cast_signed(), kind);
    }

    /// Returns a client whose write the primary has made, and whose answer waits for the replica.
    fn hold(&self) -> Caller {
        self.signal_replica(Signal::STOP);
        let mut caller = self.call("set held 1");
        assert!(wait(in_seconds(30), || self.primary.ask("exists held")));
        assert_eq!(caller.answer(HELD), None);
        caller
    }
}

impl Caller {
    fn send(&mut self, command: &str) {
        let line = format!("{command}\r\n");
        self.0.get_mut().write_all(line.as_bytes()).unwrap();
    }

    /// The answer is empty if the connection has ended.
    fn answer(&mut self, limit: Duration) -> Option<String> {
        let mut line = String::new();
        self.0.get_ref().set_read_timeout(Some(limit)).unwrap();
        match self.0.read_line(&mut line) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => None,
            _ => Some(line.trim().to_owned()),
        }
    }
}

#[test]
fn an_answer_waits_for_the_awaited_replica_and_for_no_other() {
    let Some(mut site) = Site::up() else { return };
    let mut caller = site.hold();
    site.signal_replica(Signal::CONT);
    assert_eq!(caller.answer(SOON).unwrap(), "+OK");

    site.primary.ask::<()>("del held");
    let mut caller = site.hold();
    assert!(wait(in_seconds(30), || site.obey().overdue.contains("b")));
    site.order.awaited = Some(Awaited::new());
    site.obey();
    assert_eq!(caller.answer(SOON).unwrap(), "+OK");
}

#[test]
fn reads_need_no_replica_while_nothing_is_written() {
    let Some(site) = Site::up() else { return };
    let mut caller = site.call("incr count");
    assert_eq!(caller.answer(SOON).unwrap(), ":1");
    let mut read = || {
        caller.send("exists count");
        assert_eq!(caller.answer(SOON).unwrap(), ":1");
        site.primary.client.info(in_seconds(5)).unwrap().position
    };
    let mut settled = read();
    assert!(wait(in_seconds(30), || {
        std::mem::replace(&mut settled, read()) == settled
    }));
    site.signal_replica(Signal::STOP);
    assert_eq!([read(), read()], [settled.clone(), settled]);
}

#[test]
fn a_held_answer_is_never_sent_after_a_demotion_or_a_crash() {
    let ends: [fn(&mut Site); 3] = [
        |site| {
            site.order.awaited = None;
            site.obey();
        },
        |site| site.primary.ask("replicaof 127.0.0.1 0"),
        |site| site.primary.process.kill().unwrap(),
    ];
    for end in ends {
        let Some(mut site) = Site::up() else { return };
        let mut caller = site.hold();
        end(&mut site);
        assert_eq!(caller.answer(SOON).unwrap(), "");
    }
}

#[test]
fn the_addresses_are_free_once_the_server_has_ended() {
    let Some(mut site) = Site::up() else { return };
    let place = (SERVED, site.primary.port);
    assert!(net::TcpListener::bind(place).is_err());
    site.primary.process.kill().unwrap();
    assert!(wait(in_seconds(30), || net::TcpListener::bind(place).is_ok()));
}

#[test]
fn a_login_that_lacks_a_command_is_told_and_one_that_lacks_the_channel_works() {
    let Some(mut site) = Site::up() else { return };
    site.primary.ask::<()>("acl setuser default resetchannels");
    assert_eq!(site.call("incr count").answer(SOON).unwrap(), ":1");
    site.primary.ask::<()>("acl setuser default -role");
    let mut caller = site.call("incr count");
    assert!(wait(in_seconds(30), || site.obey().trouble.is_some()));
    assert_eq!(caller.answer(HELD), None);
    site.primary.ask::<()>("acl setuser default +role");
    assert_eq!(caller.answer(SOON).unwrap(), ":2");
}
