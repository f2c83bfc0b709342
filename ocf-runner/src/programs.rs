//! A table of facts about specific server programs, their agents and their helper programs. It holds only what cannot be discovered from a
//! server's systemd unit, processes and sockets. Other code looks a name up here instead of comparing program names itself.

use ProgramFact::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProgramFact {
    /// The server that this agent or unit runs stores no data, so it is safe to kill. The value is the name of the server's processes.
    Stateless(&'static str),
    /// A process of this name is not the server itself. It is a client or proxy for a server that runs elsewhere, such as in a container.
    StandsIn,
    /// The systemd units, separated by spaces, with which distribution packages start the same server as this agent does.
    HasUnits(&'static str),
    /// The path prefixes, separated by spaces, of the configuration that the packaged systemd units read. If the agent is given a
    /// configuration with another path, it runs a separate instance of the server, which does not conflict with those units.
    HasConfiguration(&'static str),
    /// The systemd unit that must still be running when this agent stops its resource, such as `docker.service` for a container.
    Needs(&'static str),
    /// The processes that this agent leaves are not its resource, or are meant to outlive its stop.
    IsUntracked,
    /// Whoever needs a process of this name first starts it, and others then use it too.
    IsSharedHelper,
    /// A process of this name runs the virtual machines or containers of many resources.
    ManagesGuests,
    /// A process of this name is a virtual machine, or the parent of a container.
    IsGuest,
    /// The pattern of the path of the pid file of this agent's server.
    HasPidFile(&'static str),
    /// The pattern of the path of the configuration that names this pid file.
    ConfiguresPidFile(&'static str),
    /// This agent, unit or program runs a server whose own settings can lose data.
    Runs(Server),
}

/// A server that the cluster does not configure, and whose settings can lose writes or locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// A mirrored disk.
    Drbd,
    /// NFS-Ganesha.
    Ganesha,
    /// The kernel's NFS server, run by an agent.
    NfsAgent,
    /// One export of the kernel's NFS server.
    NfsExport,
    /// The kernel's NFS server, run by its unit.
    NfsUnit,
    /// A virtual machine of libvirt.
    VirtualMachine,
}

/// How the paths of DRBD's devices begin.
pub const DRBD_DEVICES: &str = "/dev/drbd";

/// The private node attribute in which a node lists the unsafe settings of such servers.
pub const UNSAFE_SETTINGS: &str = "systole-unsafe-settings";

/// How the line of an agent's error output begins that says that a reload has restarted its server. The number of milliseconds follows for
/// which the server was away, until the end of the action.
pub const RESTARTED: &str = "systole-restarted-within-ms:";

/// The private node attribute with what the last trial has found that the node lacks for its next role.
pub const OBSTACLES: &str = "systole-obstacles";

/// Each row has names of agents, units or processes, separated by spaces, and the facts about them. If a name is in several rows, the facts
/// of all those rows apply. A final `*` stands for any ending.
#[rustfmt::skip]
const TABLE: &[(&str, &[ProgramFact])] = &[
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
    // Containers and virtual machines.
    ("docker docker-compose", &[Needs("docker.service"), StandsIn]),
    ("docker-proxy podman podman-compose conmon rootlessport pasta slirp4netns nerdctl ctr kubectl", &[StandsIn]),
    ("lxc-start machinectl virsh ssh systemd-run", &[StandsIn]),
    ("VirtualDomain Xen vmware ManageVE lxc docker docker-compose podman podman-compose rkt", &[IsUntracked]),
    ("libvirtd virtqemud dockerd containerd", &[ManagesGuests, IsSharedHelper]),
    ("qemu-system-* qemu-kvm kvm firecracker conmon containerd-shim lxc-start systemd-nspawn", &[IsGuest]),
    // Settings that can lose data.
    ("drbd", &[Runs(Server::Drbd)]),
    ("nfs-ganesha ganesha.nfsd", &[Runs(Server::Ganesha)]),
    ("nfsserver", &[Runs(Server::NfsAgent)]),
    ("exportfs", &[Runs(Server::NfsExport)]),
    ("nfs-server nfs-kernel-server", &[Runs(Server::NfsUnit)]),
    ("VirtualDomain", &[Runs(Server::VirtualMachine)]),
    // What outlives a stop.
    ("SAP* MailTo controld", &[IsUntracked]),
    ("epmd sapstartsrv saphostexec xinetd tmux gpg-agent ssh-agent dbus-daemon", &[IsSharedHelper]),
    ("rpcbind rpc.statd rpc.idmapd rpc.gssd sm-notify", &[IsSharedHelper]),
    ("iscsid iscsiuio tgtd multipathd mdmon dmeventd lvmpolld", &[IsSharedHelper]),
    ("virtlogd virtlockd aardvark-dns catatonit", &[IsSharedHelper]),
    // Pid files, for those of the distributions' agents that have not been given one of the usual parameters for it.
    ("anything", &[HasPidFile("/var/run/anything_%r.pid")]),
    ("ClusterMon", &[HasPidFile("%s/ClusterMon_%r.pid")]),
    ("dovecot", &[HasPidFile("/var/run/dovecot/master.pid")]),
    ("mariadb mysql galera", &[HasPidFile("/var/run/mysqld/mysqld.pid")]),
    ("named", &[HasPidFile("{named_pidfile:/var/run/named/named.pid}")]),
    ("nginx", &[ConfiguresPidFile("{configfile:/etc/nginx/nginx.conf}")]),
    ("pgsql", &[HasPidFile("{pgdata:/var/lib/pgsql/data}/postmaster.pid")]),
    ("proftpd", &[HasPidFile("/var/run/proftpd.pid")]),
    ("redis", &[HasPidFile("{rundir:/var/run/redis}/{pidfile_name:redis-server.pid}")]),
    ("rsyncd", &[ConfiguresPidFile("{conffile:/etc/rsyncd.conf}")]),
    ("slapd", &[ConfiguresPidFile("{config:/etc/ldap/slapd.d}/cn=config.ldif"), ConfiguresPidFile("{config}")]),
    ("Squid", &[HasPidFile("{squid_pidfile}")]),
    ("tomcat", &[HasPidFile("{catalina_pid}"), HasPidFile("%s/{tomcat_name:tomcat}_tomcatstate/catalina.pid")]),
    ("vsftpd", &[HasPidFile("/var/run/vsftpd.pid")]),
];

/// The name of an agent, a systemd unit or a process, with methods that look it up in the table of known programs.
#[derive(Clone, Copy, Debug)]
pub struct KnownProgram<'n>(&'n str);

impl<'n> KnownProgram<'n> {
    /// Wraps a name for lookups. The name need not be in the table of known programs; if it is not, the lookups find nothing.
    #[must_use]
    pub fn named(name: &'n str) -> Self {
        Self(name)
    }

    /// Returns the process name of the server that this agent or unit runs, if that server stores no data and is therefore safe to kill.
    #[must_use]
    pub fn stateless_server_process_name(self) -> Option<&'static str> {
        self.facts().find_map(|it| match it {
            Stateless(name) => Some(name),
            _ => None,
        })
    }

    /// Returns whether a process of this name is only a client or proxy for a server that runs elsewhere, such as `docker-proxy`. The state
    /// of such a process says nothing about the health of the real server.
    #[must_use]
    pub fn stands_in_for_server(self) -> bool {
        self.facts().any(|it| it == StandsIn)
    }

    /// Returns the systemd units with which distribution packages would start the same server as this agent. `configuration` is the
    /// configuration file or folder that the agent is given; if the packaged units do not read it, the list is empty. The list covers
    /// several distributions, so a node has only some of the units, and one may be an alias of an earlier one.
    #[must_use]
    pub fn packaged_units_for_same_server(self, configuration: Option<&str>) -> Vec<&'static str> {
        let mut units = Vec::new();
        for known in self.facts() {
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

    /// Returns the server with risky settings that an agent or unit of this type runs. `program` is the path of the program that it is
    /// told to run, if it takes one.
    #[must_use]
    pub fn server_of(kind: &'n str, program: Option<&'n str>) -> Option<Server> {
        let program = program.and_then(|it| it.rsplit('/').next());
        let names = [kind.trim_end_matches(".service")]
            .into_iter()
            .chain(program);
        names
            .flat_map(|it| Self(it).facts())
            .find_map(|it| match it {
                Runs(server) => Some(server),
                _ => None,
            })
    }

    pub(crate) fn unit_needed_for_stop(self) -> Option<&'static str> {
        self.facts().find_map(|it| match it {
            Needs(unit) => Some(unit),
            _ => None,
        })
    }

    pub(crate) fn is_untracked_agent(self) -> bool {
        self.facts().any(|it| it == IsUntracked)
    }

    pub(crate) fn is_shared_helper(self) -> bool {
        self.facts().any(|it| it == IsSharedHelper)
    }

    pub(crate) fn manages_guests(self) -> bool {
        self.facts().any(|it| it == ManagesGuests)
    }

    pub(crate) fn is_guest(self) -> bool {
        self.facts().any(|it| it == IsGuest)
    }

    pub(crate) fn pid_files(self) -> impl Iterator<Item = &'static str> {
        self.facts().filter_map(|it| match it {
            HasPidFile(pattern) => Some(pattern),
            _ => None,
        })
    }

    pub(crate) fn pid_file_configurations(self) -> impl Iterator<Item = &'static str> {
        self.facts().filter_map(|it| match it {
            ConfiguresPidFile(pattern) => Some(pattern),
            _ => None,
        })
    }

    fn facts(self) -> impl Iterator<Item = ProgramFact> {
        let fits = move |name: &str| match name.strip_suffix('*') {
            Some(start) => self.0.starts_with(start),
            None => name == self.0,
        };
        let rows = TABLE.iter();
        let own = rows.filter(move |(names, _)| names.split(' ').any(fits));
        own.flat_map(|(_, facts)| facts.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_instance_has_no_packaged_unit() {
        let first = |agent, path| {
            KnownProgram::named(agent)
                .packaged_units_for_same_server(path)
                .pop()
        };
        assert_eq!(first("galera", None), Some("mysqld"));
        assert_eq!(first("mysql", Some("/etc/mysql/my.cnf")), Some("mysqld"));
        assert_eq!(first("mysql", Some("/srv/shop/my.cnf")), None);
        assert_eq!(first("postfix", Some("/etc/postfix")), Some("postfix"));
        assert_eq!(first("postfix", Some("/etc/postfix-out")), None);
        assert_eq!(first("docker", None), None, "Docker must stay enabled");
    }
}
