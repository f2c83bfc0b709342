//! The properties of a universe that its seed determines: faults, network, agents, devices, configuration.

use crate::{
    configuration::{START_S, Start},
    network,
    rng::Rng,
    slow, watchdog,
};
use protocol::settings::Settings;

/// What happens to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    /// Many simultaneous faults, all of which end.
    Storm,
    /// An administrator's routine work, step by step, without faults.
    Days,
    /// Some faults are permanent. The rest of the cluster must continue to work.
    Lasting,
    /// Fencing is disabled.
    Unfenced,
}

impl Course {
    /// All courses.
    pub const ALL: &'static [Self] = &[Self::Storm, Self::Days, Self::Lasting, Self::Unfenced];

    /// Returns the course for a seed: of eight consecutive seeds, three are storms, two days, two lasting and one unfenced.
    fn of(seed: u64) -> Self {
        match seed % 8 {
            0 | 3 | 6 => Self::Storm,
            1 | 4 => Self::Days,
            2 | 5 => Self::Lasting,
            _ => Self::Unfenced,
        }
    }
}

/// What is special about a universe. Each of these is rare in real clusters and was once forgotten in the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twist {
    /// Nothing.
    Usual,
    /// Somebody deletes `<node>` entries, or loads a configuration in which they are missing.
    Unlisted,
    /// Fencing takes 10 to 30 seconds. Meanwhile, an administrator erases histories and stops another node.
    SlowFencing,
    /// `enable-startup-probes` is false, and somebody erases the histories of running resources.
    Unprobed,
    /// `enable-startup-probes` is false, and nodes are stopped in maintenance, with their resources running.
    Detached,
    /// Without fencing, the coordinator is cut off while resources are starting.
    CutStarts,
    /// Without fencing, several nodes are cut off together.
    Parted,
    /// Without fencing, a node's daemon is stopped by force, and later its network is silent for a while.
    Twice,
    /// A node is cut off in maintenance. Meanwhile, fencing is disabled and maintenance ends.
    Disabled,
    /// The machines have watchdogs, and mostly no fence device that proves anything.
    Watchdogs,
    /// Four or six nodes are in two rooms, which lose each other or their power.
    Halves,
    /// Machines or the network stand still, but never for longer than the stall tolerance.
    Stalls,
    /// The fence device of a node controls another machine. That node is to be fenced while somebody hears it.
    Miswired,
    /// Machines take minutes to boot, and their devices are slow, or dead for a while.
    SlowMachines,
    /// Most machines go one after the other, and return without the last ones, which are dead, or cut off and running or booting.
    LastVoters,
    /// The disk of a node hangs, and that node is to be fenced.
    HungDisk,
    /// Without fencing and with `no-quorum-policy=ignore`, nodes are cut off or reset, and come back.
    Ignored,
    /// The fence device does not switch power: it guards storage, writes a message, or waits for a crash, behind a heuristic.
    OtherDevices,
    /// An administrator joins, removes and reinstalls machines, renews keys and restores disks, while others are away or cut off.
    Administrator,
    /// An administrator works on a cluster that has no fence device and has `takeover-without-fencing` set, while nodes fail or are cut off. The
    /// administrator also adds and deletes a resource that has data.
    Takeovers,
    /// The stop operation of one resource fails on every node, even after a reboot. The same fault is also injected into a third of the
    /// simulation runs with [`Self::Administrator`].
    FailingStops,
    /// Operations take minutes beside services that are related to nothing, and orders and reports are delayed. No seed chooses it.
    SlowOperations,
    /// The machines mount shared file systems and take `fcntl` locks, while their `dlm_controld` is killed. No seed chooses it.
    Locks,
}

impl Twist {
    /// All twists.
    pub const ALL: &'static [Self] = &[
        Self::Usual,
        Self::Unlisted,
        Self::SlowFencing,
        Self::Unprobed,
        Self::Detached,
        Self::CutStarts,
        Self::Parted,
        Self::Twice,
        Self::Disabled,
        Self::Watchdogs,
        Self::Halves,
        Self::Stalls,
        Self::Miswired,
        Self::SlowMachines,
        Self::LastVoters,
        Self::HungDisk,
        Self::Ignored,
        Self::OtherDevices,
        Self::Administrator,
        Self::Takeovers,
        Self::FailingStops,
        Self::SlowOperations,
        Self::Locks,
    ];

    /// Returns the course in which it happens, or `None` if in all.
    pub fn course(self) -> Option<Course> {
        match self {
            Self::Usual => None,
            Self::Unlisted | Self::Unprobed | Self::Detached | Self::Stalls => Some(Course::Days),
            Self::SlowFencing | Self::Watchdogs | Self::Halves | Self::OtherDevices => {
                Some(Course::Storm)
            }
            Self::Miswired | Self::SlowMachines | Self::LastVoters | Self::HungDisk => {
                Some(Course::Storm)
            }
            Self::Administrator | Self::FailingStops | Self::SlowOperations | Self::Locks => {
                Some(Course::Storm)
            }
            Self::Ignored | Self::Takeovers => Some(Course::Unfenced),
            Self::CutStarts | Self::Parted | Self::Twice | Self::Disabled => Some(Course::Unfenced),
        }
    }

    /// Returns whether `enable-startup-probes` is true.
    pub(crate) fn probes(self) -> bool {
        !matches!(self, Self::Unprobed | Self::Detached)
    }

    /// Returns whether it is modelled for remote nodes.
    pub fn allows_remotes(self) -> bool {
        !matches!(
            self,
            Self::Miswired
                | Self::SlowMachines
                | Self::HungDisk
                | Self::OtherDevices
                | Self::Administrator
                | Self::Takeovers
                | Self::Locks
        )
    }

    fn of(course: Course, rng: &mut Rng) -> Self {
        match (course, rng.below(100)) {
            (Course::Days, 0..12) => Self::Unlisted,
            (Course::Days, 12..20) => Self::Unprobed,
            (Course::Days, 20..28) => Self::Detached,
            (Course::Days, 28..48) => Self::Stalls,
            (Course::Storm, 0..15) => Self::SlowFencing,
            (Course::Storm, 15..27) | (Course::Lasting, 0..10) => Self::Watchdogs,
            (Course::Storm, 27..42) => Self::Halves,
            (Course::Storm, 42..50) => Self::Miswired,
            (Course::Storm, 50..56) => Self::SlowMachines,
            (Course::Storm, 56..74) => Self::LastVoters,
            (Course::Storm, 74..79) => Self::HungDisk,
            (Course::Storm, 79..90) => Self::OtherDevices,
            (Course::Storm, 90..95) => Self::Administrator,
            (Course::Storm, 95..98) => Self::FailingStops,
            (Course::Unfenced, 60..80) => Self::Ignored,
            (Course::Unfenced, 80..90) => Self::Takeovers,
            (Course::Unfenced, 0..20) => Self::CutStarts,
            (Course::Unfenced, 20..35) => Self::Parted,
            (Course::Unfenced, 35..45) => Self::Twice,
            (Course::Unfenced, 45..60) => Self::Disabled,
            _ => Self::Usual,
        }
    }
}

/// The kind of fence device (safety.md, 24).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Device {
    /// Switches off, verifies, switches on.
    Sure,
    /// Only accepts the order, and is configured as trusted.
    Trusted,
    /// Only accepts the order, and acts later on whatever is running then.
    Accepts,
    /// Asks the machine itself to reboot.
    Asks,
    /// There is none.
    Missing,
    /// Removes the key of a machine from a shared disk.
    Storage,
    /// The same, but the device stands for one that cuts only the network, so the machine still writes to shared file systems.
    Network,
    /// Writes a message that most machines obey.
    Message,
    /// Succeeds if the machine has crashed.
    Evidence,
    /// Reboots a guest through an outside agent, whose status is "off" for a guest that has moved.
    Agent,
}

impl Device {
    /// Returns whether it takes a machine's access away, and leaves the machine running.
    pub(crate) fn guards_access(self) -> bool {
        matches!(self, Self::Storage | Self::Network)
    }
}

/// Properties given on the command line instead of by the seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wish {
    /// Number of nodes.
    pub nodes: Option<usize>,
    /// What happens to them.
    pub course: Option<Course>,
    /// Duration in simulated hours; a minute if not given.
    pub hours: Option<u64>,
    /// What is special about them. It determines the course, too.
    pub twist: Option<Twist>,
    /// The value of `last-man-standing`.
    pub last_man_standing: Option<bool>,
    /// Whether there are remote nodes, and perhaps guests.
    pub remotes: bool,
}

/// Everything about a universe that is determined before it begins.
#[derive(Clone, Debug)]
pub(crate) struct Universe {
    /// What happens to the cluster.
    pub course: Course,
    /// What is special about it.
    pub twist: Twist,
    /// Whether a script says what happens.
    pub is_scripted: bool,
    /// Number of full members at the start.
    pub nodes: usize,
    /// Number of plain remote nodes. Their machines follow those of the members.
    pub remotes: usize,
    /// Number of guest nodes, which follow those.
    pub guests: usize,
    /// Whether the last of three nodes is a witness, which only votes.
    pub witness: bool,
    /// Whether the cluster goes on without lost voters. Otherwise an earlier release has created it.
    pub continues: bool,
    /// Whether it was created with `last-man-standing=false`.
    pub plain_majority: bool,
    /// Whether the nodes' times follow the option `stall-tolerance`.
    pub follows_tolerance: bool,
    /// Number of primitives besides the fence device.
    pub resources: usize,
    /// Whether clones have a `clone-max`, which changes.
    pub limits_clones: bool,
    /// How its resources start.
    pub start: Start,
    /// The kind of fence device.
    pub device: Device,
    /// Properties of the network.
    pub network: network::Character,
    /// Whether this simulation run injects the fault that makes the probe and the stop of one resource fail on every node.
    pub stops_fail: bool,
    /// Agents that fail, per thousand actions.
    pub agent_fails_permille: u64,
    /// Agents that hang, per thousand actions.
    pub agent_hangs_permille: u64,
    /// Agents that succeed but take long, per thousand actions.
    pub agent_slow_permille: u64,
    /// Fencing operations that fail, per thousand.
    pub fencing_fails_permille: u64,
    /// Longest time for cutting the power, verifying and reporting.
    pub fencing_ms: u64,
    /// Longest boot time.
    pub boot_ms: u64,
    /// Longest time from a daemon's end to its restart by the supervisor.
    pub restart_ms: u64,
    /// Number of entries after which a node makes a snapshot.
    pub snapshot_every: u64,
    /// Mean time between two client requests.
    pub client_every_ms: u64,
    /// `no-quorum-policy`.
    pub no_quorum_policy: &'static str,
    /// `resource-stickiness`.
    pub stickiness: u32,
    /// Number of faults, or of pieces of work.
    pub faults: u64,
    /// Total duration of the faults.
    pub faults_ms: u64,
    /// Whether it lasts for hours, so that the memory usage of the cores is measured.
    pub long: bool,
}

impl Universe {
    /// Returns the universe of this seed. A [`Wish`] changes nothing else in it.
    // Long: the order in which random numbers are drawn is what a seed means.
    pub(crate) fn new(seed: u64, wish: &Wish, rng: &mut Rng) -> Self {
        let twisted = match wish.twist {
            Some(Twist::Locks) if Course::of(seed) == Course::Unfenced => Some(Course::Unfenced),
            twist => twist.and_then(Twist::course),
        };
        let course = twisted.or(wish.course).unwrap_or_else(|| Course::of(seed));
        // These have their own random numbers, so that other universes stay as they were.
        let mut special = Rng::new(!seed);
        let twist = Twist::of(course, &mut special);
        let twist = Some(twist).filter(|twist| !wish.remotes || twist.allows_remotes());
        let twist = wish.twist.or(twist).unwrap_or(Twist::Usual);
        let is_large = special.chance(if course == Course::Unfenced { 300 } else { 100 });
        let cuts = matches!(twist, Twist::CutStarts | Twist::Parted);
        let freezes = cuts && special.chance(500);
        // A node that is cut off must end such a start before it can stop anything.
        let is_slow = cuts && special.chance(500);
        let on_fail = match special.below(10) {
            // Removed programs would be a reason, too.
            _ if course == Course::Days || twist == Twist::SlowOperations => "restart",
            0 | 1 => "block",
            2 | 3 if course != Course::Unfenced => "fence",
            _ => "restart",
        };
        let usual = match rng.below(100) {
            0..48 => 3,
            48..76 => 5,
            76..88 => 2,
            88..95 => 4,
            95..97 => 6,
            _ => 7,
        };
        let usual = match twist {
            // Of fewer nodes, no other one could leave while one is being fenced.
            Twist::Parted | Twist::SlowFencing => usual.max(5),
            Twist::Disabled | Twist::LastVoters => usual.max(3),
            Twist::HungDisk | Twist::Ignored if usual > 3 => 2,
            Twist::Halves if usual < 6 && usual != 2 => 4,
            Twist::Halves => 6,
            Twist::SlowOperations => 3 + usize::from(usual == 4 || usual > 5),
            Twist::Takeovers | Twist::FailingStops if usual > 3 && special.chance(800) => 2,
            Twist::Administrator if usual > 4 => special.range(2, 5) as usize,
            _ => usual,
        };
        let (usual, remotes, guests) = match wish.remotes {
            true => sizes_with_remotes(seed, course, twist, usual),
            false => (usual, 0, 0),
        };
        let nodes = wish.nodes.unwrap_or(usual);
        let calm = rng.chance(250)
            || matches!(course, Course::Days | Course::Unfenced)
            || matches!(
                twist,
                Twist::SlowFencing | Twist::Miswired | Twist::HungDisk | Twist::SlowOperations
            );
        let mut permille = |most: u64| {
            let drawn = rng.below(most + 1);
            if calm { 0 } else { drawn }
        };
        let (agent_fails_permille, agent_hangs_permille) = (permille(20), permille(6));
        let fencing_fails_permille = permille(250);
        let (loss_permille, twice_permille) = (permille(29), permille(19));
        let network = network::Character {
            base_ms: rng.range(0, 2),
            jitter_ms: rng.range(1, 30),
            loss_permille,
            twice_permille,
            user_timeout_ms: rng.range(600, 2_500),
        };
        let device = match (course, rng.below(100)) {
            _ if matches!(twist, Twist::SlowFencing | Twist::Halves | Twist::Miswired) => {
                Device::Sure
            }
            _ if matches!(
                twist,
                Twist::HungDisk
                    | Twist::Administrator
                    | Twist::FailingStops
                    | Twist::SlowOperations
            ) =>
            {
                Device::Sure
            }
            (Course::Storm, 0..12) if twist == Twist::Locks => Device::Storage,
            (Course::Storm, 12..24) if twist == Twist::Locks => Device::Network,
            (_, 0..45) if twist == Twist::OtherDevices => Device::Storage,
            (_, 45..85) if twist == Twist::OtherDevices => Device::Message,
            _ if twist == Twist::OtherDevices => Device::Evidence,
            (_, 50..72) if twist == Twist::SlowMachines => Device::Accepts,
            (_, 0..60) if twist == Twist::Watchdogs => Device::Missing,
            (_, 0..40) if twist == Twist::Stalls => Device::Agent,
            (Course::Days | Course::Unfenced, _) | (_, 0..72) => Device::Sure,
            (_, 72..82) => Device::Trusted,
            (_, 82..90) => Device::Accepts,
            (_, 90..95) => Device::Asks,
            _ => Device::Missing,
        };
        let few = rng.chance(800);
        let number = if few {
            rng.range(3, 7)
        } else {
            rng.range(8, 20)
        };
        let number = match twist {
            Twist::SlowFencing | Twist::SlowMachines => special.below(3),
            Twist::Miswired | Twist::SlowOperations => 0,
            Twist::LastVoters | Twist::HungDisk | Twist::FailingStops if special.chance(400) => 0,
            _ => number,
        };
        let minute_ms = rng.range(60_000, 75_000)
            + match twist {
                Twist::LastVoters => 30_000,
                Twist::Administrator | Twist::Takeovers => 90_000,
                _ => 0,
            };
        let is_slow_site = twist == Twist::SlowOperations;
        let minute_ms = if is_slow_site {
            slow::LASTS_MS
        } else {
            minute_ms
        };
        let hours = wish.hours.unwrap_or(0);
        let resources = rng.range(3, 5) as usize;
        let agent_slow_permille = if rng.chance(300) { 250 } else { 0 };
        let (fencing_ms, boot_ms) = (rng.range(300, 3_000), rng.range(2_000, 7_000));
        let (restart_ms, snapshot_every) = (rng.range(100, 1_500), rng.range(8, 60));
        let client_every_ms = rng.range(800, 4_000);
        let no_quorum_policy = policy(course, rng);
        let no_quorum_policy = match twist {
            Twist::Ignored => "ignore",
            Twist::SlowOperations | Twist::Takeovers => "stop",
            _ => no_quorum_policy,
        };
        let is_majority_usual = !matches!(twist, Twist::LastVoters | Twist::Halves)
            && !seed.is_multiple_of(7)
            && seed / 8 % 2 == 1;
        // The cluster refuses remote nodes otherwise.
        let plain_majority = wish.remotes
            || is_slow_site
            || wish
                .last_man_standing
                .map_or(is_majority_usual, |is_on| !is_on);
        Self {
            is_scripted: false,
            course,
            twist,
            nodes,
            remotes,
            guests,
            witness: nodes == 3
                && seed % 5 == 2
                && !is_slow_site
                && matches!(course, Course::Storm | Course::Lasting),
            continues: matches!(
                twist,
                Twist::LastVoters
                    | Twist::Locks
                    | Twist::HungDisk
                    | Twist::Ignored
                    | Twist::Administrator
                    | Twist::Takeovers
            ) || plain_majority
                || !seed.is_multiple_of(7),
            plain_majority,
            follows_tolerance: twist == Twist::Stalls || seed % 3 == 1 && !is_slow_site,
            resources: if is_large {
                special.range(10, 30) as usize
            } else {
                resources
            },
            limits_clones: is_large,
            start: Start {
                timeout_s: if is_slow { 20 } else { START_S },
                on_fail,
            },
            device,
            network,
            stops_fail: twist == Twist::FailingStops
                || twist == Twist::Administrator && seed.is_multiple_of(3),
            agent_fails_permille,
            agent_hangs_permille,
            agent_slow_permille: if is_slow || twist == Twist::SlowFencing {
                500
            } else if is_slow_site || twist == Twist::Takeovers {
                // No agent is slow in these runs. With a takeover without fencing, a slow stop may legitimately overlap with the start on
                // another node, which would be reported as a resource that runs twice.
                0
            } else {
                agent_slow_permille
            },
            fencing_fails_permille,
            fencing_ms,
            boot_ms,
            restart_ms,
            snapshot_every,
            client_every_ms,
            no_quorum_policy: if freezes { "freeze" } else { no_quorum_policy },
            stickiness: if rng.chance(500) || twist == Twist::Unprobed {
                100
            } else {
                0
            },
            // One fault every three minutes leaves time to repair each.
            faults: if hours > 0 { 20 * hours } else { number },
            faults_ms: if hours > 0 {
                hours * 3_600_000
            } else {
                minute_ms
            },
            long: hours > 0,
        }
    }

    /// Returns the number of members, remote nodes and guests.
    pub(crate) fn machines(&self) -> usize {
        self.nodes + self.remotes + self.guests
    }

    /// Returns whether this machine only votes and runs nothing.
    pub(crate) fn is_witness(&self, node: usize) -> bool {
        self.witness && node + 1 == self.nodes
    }

    /// Returns whether an administrator works on the members. There is then a spare machine after the others.
    pub(crate) fn has_chores(&self) -> bool {
        self.is_scripted || matches!(self.twist, Twist::Administrator | Twist::Takeovers)
    }

    /// Returns the kind of fence device that the simulated cluster is configured with, or `None` in runs that test takeovers without fencing.
    pub(crate) fn configured_fence_device(&self) -> Option<Device> {
        (self.twist != Twist::Takeovers).then_some(self.device)
    }

    /// Returns whether the cluster may fence at all.
    pub(crate) fn is_fencing(&self) -> bool {
        self.course != Course::Unfenced
    }

    /// Returns the maximum age of the last message that a node has received when it starts something: a lease, plus the time
    /// until the core checks it again.
    pub(crate) fn longest_silence_ms(&self) -> u64 {
        let settings = self.settings();
        settings.lease_ms + 2 * settings.heartbeat_interval_ms
    }

    /// Returns the cores' settings. Heartbeats are less frequent than in a daemon, to save computing time.
    pub(crate) fn settings(&self) -> Settings {
        let settings = Settings {
            heartbeat_interval_ms: 300,
            failure_timeout_ms: 2_500,
            daemon_grace_ms: 6_000,
            answer_timeout_ms: 5_000,
            acknowledged_silence_ms: 4_000,
            lease_ms: 2_000,
            quorum_grace_ms: 3_000,
            stop_budget_ms: 8_000,
            takeover_delay_ms: 7_000,
            return_timeout_ms: 12_000,
            startup_grace_ms: 5_000,
            probe_deadline_ms: 250,
            order_resend_ms: 1_000,
            request_timeout_ms: REQUEST_TIMEOUT_MS,
            fence_loop_delay_ms: 1_000,
            watchdog_timeout_ms: match self.twist {
                Twist::Watchdogs => watchdog::TIMEOUT_MS,
                _ => 0,
            },
            ..Settings::default()
        };
        match self.follows_tolerance {
            true => settings.following(),
            false => settings,
        }
    }
}

/// Chooses the numbers of full members, plain remote nodes and guests, with random numbers of their own.
fn sizes_with_remotes(
    seed: u64,
    course: Course,
    twist: Twist,
    usual: usize,
) -> (usize, usize, usize) {
    let mut rng = Rng::new(seed.rotate_left(32));
    let nodes = match (twist, rng.below(100)) {
        (Twist::Halves, _) => 4,
        // Routine work on an only member would leave nobody to ask.
        (Twist::Usual, 0..10) if course != Course::Days => 1,
        (Twist::Usual, 10..30) => 2,
        _ => usual.min(5),
    };
    let (remotes, guests) = (rng.range(1, 3) as usize, rng.index(3));
    // Where every side runs everything, a guest would exist twice.
    (
        nodes,
        remotes,
        if twist == Twist::Ignored { 0 } else { guests },
    )
}

/// The time after which a node answers every request, at the latest.
pub(crate) const REQUEST_TIMEOUT_MS: u64 = 10_000;

/// Chooses `no-quorum-policy`. `ignore` is only used with fencing: without it, both sides of a partition would run everything, as
/// configured.
fn policy(course: Course, rng: &mut Rng) -> &'static str {
    match (course, rng.below(100)) {
        (Course::Unfenced, 0..70) | (_, 0..60) => "stop",
        (Course::Unfenced, 70..80) => "demote",
        (Course::Unfenced, _) | (_, 60..85) => "freeze",
        (_, 85..90) => "ignore",
        (_, 90..95) => "demote",
        _ => "suicide",
    }
}

/// Returns the name of a node.
pub(crate) fn node_name(index: usize) -> String {
    format!("n{}", index + 1)
}
