//! What has to be known of single servers and of the programs around them. Everything else is found out from their units,
//! processes and sockets. Other code asks this table, and compares no names.

use Trait::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trait {
    /// The server of this agent or unit keeps no data, and its processes have this name.
    Stateless(&'static str),
    /// A process of this name only stands in for a server that runs elsewhere, such as in a container.
    StandsIn,
    /// Packages start the server of this agent as one of these units.
    HasUnits(&'static str),
    /// Those units read a configuration whose path begins in one of these ways. With any other, the agent runs a second instance.
    HasConfiguration(&'static str),
    /// This agent can stop its resource only while this unit runs.
    Needs(&'static str),
}

/// The names of agents, units or processes, and what is known of them. All rows that fit a name count.
#[rustfmt::skip]
const TABLE: &[(&str, &[Trait])] = &[
    // Web servers and proxies.
    ("apache", &[Stateless("apache2"), HasUnits("apache2 httpd")]),
    ("apache2", &[Stateless("apache2")]),
    ("httpd", &[Stateless("httpd")]),
    ("haproxy", &[Stateless("haproxy"), HasUnits("haproxy")]),
    ("nginx", &[Stateless("nginx"), HasUnits("nginx")]),
    ("pound", &[HasUnits("pound")]),
    ("Squid", &[HasUnits("squid")]),
    ("tomcat", &[HasUnits("tomcat11 tomcat10 tomcat9 tomcat")]),
    ("varnish", &[HasUnits("varnish")]),
    // Databases and queues.
    ("mariadb mysql galera", &[HasUnits("mariadb mysql mysqld"), HasConfiguration("/etc/mysql/ /etc/my.cnf")]),
    ("pgsql postgresql", &[HasUnits("postgresql")]),
    ("rabbitmq-cluster rabbitmq-server-ha", &[HasUnits("rabbitmq-server")]),
    ("slapd", &[HasUnits("slapd"), HasConfiguration("/etc/ldap/slapd. /etc/openldap/slapd.")]),
    // Other servers.
    ("asterisk", &[HasUnits("asterisk")]),
    ("CTDB", &[HasUnits("ctdb")]),
    ("dhcpd", &[HasUnits("isc-dhcp-server dhcpd")]),
    ("dovecot", &[HasUnits("dovecot")]),
    ("kamailio", &[HasUnits("kamailio")]),
    ("ldirectord", &[HasUnits("ldirectord")]),
    ("minio", &[HasUnits("minio")]),
    ("nagios", &[HasUnits("nagios4 nagios")]),
    ("named", &[HasUnits("named")]),
    ("nfsserver", &[HasUnits("nfs-server")]),
    ("postfix", &[HasUnits("postfix"), HasConfiguration("/etc/postfix/")]),
    ("proftpd", &[HasUnits("proftpd")]),
    ("Pure-FTPd", &[HasUnits("pure-ftpd")]),
    ("rsyncd", &[HasUnits("rsync rsyncd")]),
    ("zabbixserver", &[HasUnits("zabbix-server")]),
    // Containers and machines.
    ("docker docker-compose", &[Needs("docker.service"), StandsIn]),
    ("docker-proxy podman podman-compose conmon rootlessport pasta slirp4netns nerdctl ctr kubectl", &[StandsIn]),
    ("lxc-start machinectl virsh ssh systemd-run", &[StandsIn]),
];

/// The type of an agent, or the name of a unit or a process.
#[derive(Clone, Copy, Debug)]
pub struct KnownProgram<'n>(&'n str);

impl<'n> KnownProgram<'n> {
    /// Takes any name. Nothing is known of most.
    #[must_use]
    pub fn named(name: &'n str) -> Self {
        Self(name)
    }

    /// Returns the name of the server's processes, if it keeps no data and may be killed.
    #[must_use]
    pub fn stateless_process(self) -> Option<&'static str> {
        self.traits().find_map(|it| match it {
            Stateless(name) => Some(name),
            _ => None,
        })
    }

    /// Returns whether a process of this name says nothing about the state of the server that it stands for.
    #[must_use]
    pub fn stands_in(self) -> bool {
        self.traits().any(|it| it == StandsIn)
    }

    /// Returns the units as which packages would start the same server as an agent with this configuration file or folder. A node
    /// has only some of them, and one may be an alias of an earlier one.
    #[must_use]
    pub fn packaged_units(self, configuration: Option<&str>) -> Vec<&'static str> {
        let mut units = Vec::new();
        for known in self.traits() {
            match (known, configuration.map(|path| format!("{path}/"))) {
                (HasUnits(names), _) => units.extend(names.split(' ')),
                (HasConfiguration(usual), Some(path))
                    if !usual.split(' ').any(|start| path.starts_with(start)) =>
                {
                    return Vec::new();
                }
                _ => {}
            }
        }
        units
    }

    pub(crate) fn needed_unit(self) -> Option<&'static str> {
        self.traits().find_map(|it| match it {
            Needs(unit) => Some(unit),
            _ => None,
        })
    }

    fn traits(self) -> impl Iterator<Item = Trait> {
        let rows = TABLE.iter();
        let own = rows.filter(move |(names, _)| names.split(' ').any(|it| it == self.0));
        own.flat_map(|(_, traits)| traits.iter().copied())
    }
}

/// The names of all processes that only stand in for a server, between spaces.
pub(crate) fn stand_ins() -> String {
    let rows = TABLE.iter().filter(|row| row.1.contains(&StandsIn));
    Vec::from_iter(rows.map(|row| row.0)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_instance_has_no_packaged_unit() {
        let first = |agent, path| KnownProgram::named(agent).packaged_units(path).pop();
        assert_eq!(first("galera", None), Some("mysqld"));
        assert_eq!(first("mysql", Some("/etc/mysql/my.cnf")), Some("mysqld"));
        assert_eq!(first("mysql", Some("/srv/shop/my.cnf")), None);
        assert_eq!(first("postfix", Some("/etc/postfix")), Some("postfix"));
        assert_eq!(first("postfix", Some("/etc/postfix-out")), None);
        assert_eq!(first("docker", None), None, "Docker must stay enabled");
    }
}
