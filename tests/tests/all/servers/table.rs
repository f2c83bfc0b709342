//! Eight of Debian's servers, each of another kind, with a client that its users have.

pub(super) struct Server {
    /// The name of the service, and of the unit that a user would type.
    pub(super) unit: &'static str,
    pub(super) address: &'static str,
    /// The packages of the server and of the client.
    pub(super) packages: &'static str,
    /// What has to change in the package's configuration so that another host is answered.
    pub(super) set_up: &'static str,
    /// The value of `--check`.
    pub(super) check: &'static str,
    pub(super) port: u16,
    /// A command that succeeds if the server at `$to` has answered it.
    pub(super) client: &'static str,
}

pub(super) const SERVERS: [Server; 8] = [
    // It forks, and has workers.
    Server {
        unit: "apache2",
        address: "192.0.2.150",
        packages: "apache2 curl",
        set_up: "",
        check: "http://192.0.2.150/",
        port: 80,
        client: "curl --fail --max-time 1 http://$to/",
    },
    // Its unit only groups others.
    Server {
        unit: "postfix",
        address: "192.0.2.151",
        packages: "postfix curl",
        set_up: "postconf -e inet_interfaces=all inet_protocols=ipv4 myhostname=mail.example.org smtpd_peername_lookup=no",
        check: "25",
        port: 25,
        client: "curl --max-time 1 --request NOOP smtp://$to/",
    },
    // Its unit is made from an init script, which takes a frozen server for stopped.
    Server {
        unit: "slapd",
        address: "192.0.2.152",
        packages: "slapd ldap-utils",
        set_up: "",
        check: "389",
        port: 389,
        client: "timeout 1 ldapwhoami -x -H ldap://$to",
    },
    // It tells systemd when it is ready.
    Server {
        unit: "mosquitto",
        address: "192.0.2.153",
        packages: "mosquitto mosquitto-clients",
        set_up: r"printf 'listener 1883\nallow_anonymous true\n' >/etc/mosquitto/conf.d/all.conf",
        check: "1883",
        port: 1883,
        client: "timeout 1 mosquitto_pub --host $to --qos 1 --topic test --null-message",
    },
    // Its stop asks the server, and waits for the answer.
    Server {
        unit: "named",
        address: "192.0.2.154",
        packages: "bind9 bind9-dnsutils",
        set_up: r#"echo 'zone "served.example" { type primary; file "/etc/bind/served"; };' >>/etc/bind/named.conf.local
            printf '@ 60 SOA @ root 1 60 60 60 60\n@ NS @\n@ A 192.0.2.7\n' >/etc/bind/served"#,
        check: "dns:53",
        port: 53,
        client: "dig +time=1 +tries=1 +short @$to served.example | grep -x 192.0.2.7",
    },
    // It leaves the source of its answers to the kernel, and dig drops an answer from another address.
    Server {
        unit: "unbound",
        address: "192.0.2.155",
        packages: "unbound bind9-dnsutils",
        set_up: r"printf 'server:\n interface: 0.0.0.0\n access-control: 192.0.2.0/24 allow\n' >/etc/unbound/unbound.conf.d/all.conf",
        check: "dns:53",
        port: 53,
        client: "dig +time=1 +tries=1 +short @$to localhost | grep -x 127.0.0.1",
    },
    // It speaks only UDP, answers from another port, and has an init script.
    Server {
        unit: "tftpd-hpa",
        address: "192.0.2.156",
        packages: "tftpd-hpa curl",
        set_up: "echo served >/srv/tftp/file",
        check: "udp:69",
        port: 69,
        client: "timeout 1 curl tftp://$to/file | grep -x served",
    },
    // It stays in the foreground, and says nothing until it is asked.
    Server {
        unit: "memcached",
        address: "192.0.2.157",
        packages: "memcached libmemcached-tools",
        set_up: "sed -i '/^-l /d' /etc/memcached.conf",
        check: "11211",
        port: 11211,
        client: "timeout 1 memcping --servers=$to",
    },
];
