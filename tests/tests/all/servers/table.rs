//! The eight servers from Debian's packages that the failover test uses, each with an ordinary client program. Each server starts, stops or
//! answers in a different way.

pub(super) struct Server {
    /// The name of the server's systemd unit, as a user would type it. The cluster service gets the same name.
    pub(super) unit: &'static str,
    pub(super) address: &'static str,
    /// The Debian packages to install for the server and its client, separated by spaces.
    pub(super) packages: &'static str,
    /// Shell commands that change the package's default configuration so that the server answers clients on other hosts.
    pub(super) set_up: &'static str,
    /// The health check for the server, as the value of `systole service add --check`.
    pub(super) check: &'static str,
    pub(super) port: u16,
    /// A shell command that sends a request to the IP address in `$to`, and succeeds if the server answers.
    pub(super) client: &'static str,
}

pub(super) const SERVERS: [Server; 8] = [
    // Apache forks into the background, and has worker processes.
    Server {
        unit: "apache2",
        address: "192.0.2.150",
        packages: "apache2 curl",
        set_up: "",
        check: "http://192.0.2.150/",
        port: 80,
        client: "curl --fail --max-time 1 http://$to/",
    },
    // Postfix's unit only groups the units of the Postfix instances, which run the server's processes.
    Server {
        unit: "postfix",
        address: "192.0.2.151",
        packages: "postfix curl",
        set_up: "postconf -e inet_interfaces=all inet_protocols=ipv4 myhostname=mail.example.org smtpd_peername_lookup=no",
        check: "25",
        port: 25,
        client: "curl --max-time 1 --request NOOP smtp://$to/",
    },
    // The unit of slapd is generated from an init script, which reports a successful stop even if a frozen server is still there.
    Server {
        unit: "slapd",
        address: "192.0.2.152",
        packages: "slapd ldap-utils",
        set_up: "",
        check: "389",
        port: 389,
        client: "timeout 1 ldapwhoami -x -H ldap://$to",
    },
    // Mosquitto notifies systemd when it is ready (`Type=notify`).
    Server {
        unit: "mosquitto",
        address: "192.0.2.153",
        packages: "mosquitto mosquitto-clients",
        set_up: r"printf 'listener 1883\nallow_anonymous true\n' >/etc/mosquitto/conf.d/all.conf",
        check: "1883",
        port: 1883,
        client: "timeout 1 mosquitto_pub --host $to --qos 1 --topic test --null-message",
    },
    // BIND's stop command, `rndc stop`, waits for the server's answer, so it blocks if the server is frozen.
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
    // Unbound lets the kernel choose the source address of its UDP replies. dig drops a reply unless it comes from the service's IP address.
    Server {
        unit: "unbound",
        address: "192.0.2.155",
        packages: "unbound bind9-dnsutils",
        set_up: r"printf 'server:\n interface: 0.0.0.0\n access-control: 192.0.2.0/24 allow\n' >/etc/unbound/unbound.conf.d/all.conf",
        check: "dns:53",
        port: 53,
        client: "dig +time=1 +tries=1 +short @$to localhost | grep -x 127.0.0.1",
    },
    // The TFTP server uses only UDP, replies from another port than it listens on, and is started by an init script.
    Server {
        unit: "tftpd-hpa",
        address: "192.0.2.156",
        packages: "tftpd-hpa curl",
        set_up: "echo served >/srv/tftp/file",
        check: "udp:69",
        port: 69,
        client: "timeout 1 curl tftp://$to/file | grep -x served",
    },
    // Memcached stays in the foreground, and sends no greeting when a client connects.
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
