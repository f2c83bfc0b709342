# `cargo xtask release` fills in the words between at signs, and provides the files, which are already built.
%global debug_package %{nil}
%global _build_id_links none
%global __os_install_post %{nil}

Name: systole
Version: @VERSION@
Release: @REVISION@
Summary: High-availability cluster manager
License: Apache-2.0
Group: System Environment/Daemons

Requires: systemd
Requires(pre): /usr/sbin/groupadd
Requires(pre): /usr/sbin/useradd
Requires(post): systemd
Requires(preun): systemd
Requires(postun): coreutils
# Agents need ip and setpriv. Red Hat has resource-agents, which would bring both, in a repository that is off by default.
Requires: (iproute or iproute2)
Requires: util-linux
Recommends: resource-agents
Recommends: ipmitool
Recommends: iputils
Recommends: wireguard-tools
# crmsh and pcs read these.
Recommends: pacemaker-schemas
Suggests: fence-agents-all
Suggests: pcs

# Some packages of pcs require a Pacemaker below version 3, and others require version 3.
Provides: pacemaker = 2.1.5
Provides: pacemaker = 3.0.2
Provides: pacemaker-cli = 2.1.5
Provides: pacemaker-cli = 3.0.2
Provides: pcmk-cluster-manager = 2.1.5
Provides: pcmk-cluster-manager = 3.0.2
Provides: corosync = 3.1.7
# lvm2-lockd and gfs2-utils may ask for the lock manager by this name.
Provides: dlm = 4.2.0
# A package with files of these owners, such as SUSE's crmsh, requires them by these names.
Provides: user(hacluster)
Provides: group(haclient)
# There is no Obsoletes, with which a routine update would replace a running Pacemaker.
Conflicts: corosync < 99:0
Conflicts: dlm < 99:0
Conflicts: pacemaker < 99:0
Conflicts: pacemaker-cli < 99:0
Conflicts: pacemaker-remote < 99:0

%description
A daemon on each node keeps the configuration consistent, monitors the other
members, decides where every resource runs, and fences a failed node before
its resources start elsewhere. It replaces Pacemaker and Corosync, with the
same configuration format, tools and agents.

# dnf prefers a real package to a Provides. With these, a request for Pacemaker finds a newer one installed.
%global stand_in The distribution's package of this name would replace Systole.

%package -n corosync
Summary: Empty stand-in that keeps Systole installed
Epoch: 99
Version: 3.1.7
BuildArch: noarch
Requires: systole

%description -n corosync
%{stand_in}

%package -n pacemaker
Summary: Empty stand-in that keeps Systole installed
Epoch: 99
Version: 3.0.2
BuildArch: noarch
Requires: systole

%description -n pacemaker
%{stand_in}

%package -n pacemaker-cli
Summary: Empty stand-in that keeps Systole installed
Epoch: 99
Version: 3.0.2
BuildArch: noarch
Requires: systole

%description -n pacemaker-cli
%{stand_in}

%package -n pacemaker-remote
Summary: Empty stand-in that keeps Systole installed
Epoch: 99
Version: 3.0.2
BuildArch: noarch
Requires: systole

%description -n pacemaker-remote
%{stand_in}

%prep

%build

%install
cp -a "%{staged}/." "%{buildroot}"

# Some versions of rpm skip only the package whose script has failed, so each package refuses for itself.
%pretrans -p <lua>
@REFUSAL@
%pretrans -n corosync -p <lua>
@REFUSAL@
%pretrans -n pacemaker -p <lua>
@REFUSAL@
%pretrans -n pacemaker-cli -p <lua>
@REFUSAL@
%pretrans -n pacemaker-remote -p <lua>
@REFUSAL@
%pre
# This repeats sysusers.d/systole.conf, whose form is too new for the systemd of older distributions.
# Red Hat reserves the id 189 for both, so that files on shared storage have the same owner on every node. It may be taken elsewhere.
getent group haclient >/dev/null || groupadd -r -g 189 haclient 2>/dev/null || groupadd -r haclient || exit
add_hacluster() { useradd -r "$@" -g haclient -d /var/lib/systole -s /sbin/nologin -c "Cluster agents" hacluster; }
getent passwd hacluster >/dev/null || add_hacluster -u 189 2>/dev/null || add_hacluster || exit
getent passwd systole-web >/dev/null || useradd -r -U -d / -s /sbin/nologin -c "Systole web page" systole-web

%post
# An old installation can have a link, through which pcs would write into our state directory.
[ -e /etc/corosync/corosync.conf ] || rm -f /etc/corosync/corosync.conf
systemd-tmpfiles --create systole.conf || :
# The unit does nothing until this machine is in a cluster. An upgrade leaves it enabled or disabled.
if [ "$1" = 1 ]; then
    systemctl --quiet enable systole.service || :
    systole selinux enable --new-node || :
fi

%posttrans
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
fi
# Resources keep running during an upgrade.
systole cluster restart ||
    echo 'systole: the daemons of the old version are still running. To replace them: systole cluster restart' >&2

%preun
[ "$1" = 0 ] || exit 0
set -- remove
@PRERM@
systemctl --quiet disable systole.service || :

%postun
[ "$1" = 0 ] || exit 0
set -- remove
@POSTRM@

%files
# The packages that these directories belong to need not be installed.
%dir /usr/lib/firewalld
%dir /usr/lib/firewalld/services
%dir /usr/lib/ocf
%dir /usr/lib/ocf/resource.d
%dir /usr/lib/udev
%dir /usr/lib/udev/rules.d
%dir /usr/share/ansible
%dir /usr/share/ansible/roles
%dir /usr/share/fish
%dir /usr/share/fish/vendor_completions.d
%license /usr/share/licenses/systole
@FILES@

%files -n corosync

%files -n pacemaker

%files -n pacemaker-cli

%files -n pacemaker-remote

%changelog
* @DATE@ The Systole developers <systole@localhost> - @VERSION@-@REVISION@
- See /usr/share/doc/systole/changelog.
