//! Looks at this node's network interfaces, and waits for their changes.

use nix::{
    ifaddrs, libc,
    net::if_::InterfaceFlags,
    sys::socket::{self, AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType},
};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::{
    net::IpAddr,
    os::fd::{AsRawFd as _, OwnedFd},
    time::Duration,
};

/// Says why an interface cannot be used, if so.
pub(crate) fn works(name: &str) -> Result<(), String> {
    let mut all = ifaddrs::getifaddrs().map_err(|error| error.to_string())?;
    match all.find(|it| it.interface_name == name) {
        Some(it) if it.flags.contains(InterfaceFlags::IFF_RUNNING) => Ok(()),
        Some(_) => Err("it is down or has no carrier".to_owned()),
        None => Err("it does not exist".to_owned()),
    }
}

/// Whether any interface has this address.
pub(crate) fn has(address: IpAddr) -> bool {
    let all = ifaddrs::getifaddrs().into_iter().flatten();
    all.filter_map(|it| crate::listening::ip(it.address?))
        .any(|it| it == address)
}

/// The kernel's messages about interfaces.
pub(crate) struct Changes(OwnedFd);

impl Changes {
    pub(crate) fn subscribe() -> Option<Self> {
        let (flags, protocol) = (SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkRoute);
        let socket = socket::socket(AddressFamily::Netlink, SockType::Raw, flags, protocol).ok()?;
        let groups = NetlinkAddr::new(0, libc::RTMGRP_LINK.cast_unsigned());
        socket::bind(socket.as_raw_fd(), &groups).ok()?;
        Some(Self(socket))
    }

    /// Waits for a change of any interface, but not longer than this.
    pub(crate) fn wait(&self, limit: Duration) {
        let limit = Timespec::try_from(limit).ok();
        // Whatever has ended the wait, the caller looks again.
        let _ = poll(&mut [PollFd::new(&self.0, PollFlags::IN)], limit.as_ref());
        while socket::recv(self.0.as_raw_fd(), &mut [0], MsgFlags::MSG_DONTWAIT).is_ok() {}
    }
}
