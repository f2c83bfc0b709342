//! Drills while a machine that is not a member floods every port.
//!
//! `SYSTOLE_FLOOD_RUNS=10` measures: that many runs of each drill, and the same again with other load in place of the flood.

use super::{GUEST, Site, assert_has, stranger};
use rustix::time::{ClockId, clock_gettime};
use serde_json::Value;
use std::{
    fs,
    net::SocketAddr,
    path::Path,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};
use tests::cluster::NODES;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpSocket, TcpStream},
    time::{sleep, timeout},
};

const PORTS: [u16; 5] = [5560, 5561, 5562, 5563, 9664];

/// The attacker's addresses are 192.0.2.200 and the following ones. The first hears no answers: its connections stay half open.
const FIRST_ADDRESS: u8 = 200;
const ADDRESSES: u8 = 32;

/// The load lasts while this file exists.
const GOES_ON: &str = "/run/lab/goes-on";

/// The drills, and the figure that says how long each took.
const DRILLS: [(&str, &str); 2] = [("node-crash", "failover_ms"), ("daemon-crash", "return_ms")];

#[test]
#[ignore = "needs a lab"]
fn drills_hold_during_a_flood() {
    let Some(site) = Site::up("a flood") else {
        return;
    };
    let runs = std::env::var("SYSTOLE_FLOOD_RUNS")
        .ok()
        .map(|n| n.parse().unwrap());
    site.serve_metrics(&NODES);
    site.invitation("alpha");
    let last = FIRST_ADDRESS + ADDRESSES - 1;
    site.on(GUEST, &format!(
        "for n in $(seq {FIRST_ADDRESS} {last}); do ip address add 192.0.2.$n/24 dev link0; done; \
         nft 'add table ip t; add chain ip t c {{ type filter hook input priority 0; }}; \
         add rule ip t c ip daddr 192.0.2.{FIRST_ADDRESS} drop'"
    ));
    let before = NODES.map(|node| site.memory_kib(node));
    let flooded = site.under("floods", || {
        thread::sleep(Duration::from_secs(if runs.is_some() { 30 } else { 2 }));
        let grown = NODES
            .iter()
            .zip(before)
            .map(|(node, kib)| site.memory_kib(node).saturating_sub(kib));
        let grown_kib = grown.max().unwrap();
        println!("crmd grew by {grown_kib} KiB");
        assert!(grown_kib < 16 * 1024);
        drills(&site, runs.unwrap_or(1))
    });
    for node in NODES {
        let log = site.log(node);
        match runs {
            Some(_) => assert_has(&log, "too many connections to port 5560"),
            // On a busy machine, the attacker may stay within its budget.
            None => assert!(log.lines().count() < 1_000, "the flood has filled the log"),
        }
    }
    if let Some(runs) = runs {
        let loaded = site.under("computes", || drills(&site, runs));
        for (((drill, figure), flooded), loaded) in DRILLS.iter().zip(flooded).zip(loaded) {
            let ratio = flooded[flooded.len() / 2] / loaded[loaded.len() / 2];
            println!(
                "{drill}, {figure}: ratio of the medians {ratio:.2}\n  flood {flooded:.0?}\n  other load {loaded:.0?}"
            );
        }
    }
}

impl Site {
    /// Does something while the guest causes a load.
    pub(crate) fn under<T>(&self, load: &str, work: impl FnOnce() -> T) -> T {
        let (file, output_file) = (
            self.lab.dir().join("shared/goes-on"),
            self.lab.dir().join("shared/told"),
        );
        fs::write(&file, "").unwrap();
        let command = self.stranger_command(&format!("{load} 900"));
        self.on(
            GUEST,
            &format!("ulimit -n 16384; ({command} > /run/lab/told 2>&1 < /dev/null &)"),
        );
        // After a panic, the load ends with the lab.
        let done = work();
        fs::remove_file(file).unwrap();
        let output = || fs::read_to_string(&output_file).unwrap();
        tests::cluster::eventually("the load has ended", || output().contains("test result"));
        assert_has(&output(), "1 passed");
        println!("{load}: {}", output());
        done
    }
}

/// Returns the sorted figures of each drill.
fn drills(site: &Site, runs: usize) -> [Vec<f64>; 2] {
    DRILLS.map(|(drill, figure)| {
        let file = site.lab.dir().join("report.json");
        let run = |_| {
            // A node that was rebooted a moment ago has not heard every member yet.
            thread::sleep(Duration::from_secs(1));
            site.lab
                .drill(drill, &["--json", file.to_str().unwrap()])
                .succeeds();
            let report: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
            report["runs"][0][figure].as_f64().unwrap()
        };
        let mut figures: Vec<f64> = (0..runs).map(run).collect();
        figures.sort_by(f64::total_cmp);
        figures
    })
}

/// Repeats a step with half a processor, while [`GOES_ON`] exists and at most for this long. Returns the seconds it took.
async fn at_half_speed(seconds: u64, mut step: impl FnMut()) -> f64 {
    let used = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
    let began = Instant::now();
    while Path::new(GOES_ON).exists() && began.elapsed().as_secs() < seconds {
        step();
        tokio::task::yield_now().await;
        let ahead = (2 * used()).saturating_sub(began.elapsed());
        if ahead > Duration::from_millis(2) {
            // Blocks, so that the connections do not go on either.
            thread::sleep(ahead);
        }
    }
    let took_s = began.elapsed().as_secs_f64();
    print!(
        "{:.2} of a processor for {took_s:.0} s",
        used().as_secs_f64() / took_s
    );
    took_s
}

pub(crate) async fn compute(seconds: u64) {
    at_half_speed(seconds, || {
        (0..10_000).for_each(|n| _ = std::hint::black_box(n))
    })
    .await;
    println!();
}

/// Fills the queue of every node's port 5560 with connections that say nothing, and then adds 90 a second.
pub(crate) async fn hold_silently(seconds: u64) {
    let open = |count: usize| {
        for node in (1..=3_u8).cycle().take(3 * count) {
            tokio::spawn(timeout(Duration::from_secs(30), async move {
                let tcp = TcpStream::connect(SocketAddr::from(([192, 0, 2, node], 5560))).await;
                // This ends when the node closes the connection.
                tcp?.readable().await
            }));
        }
    };
    open(1_000);
    sleep(Duration::from_millis(500)).await;
    fs::write("/run/lab/holding", "").unwrap();
    let began = Instant::now();
    while Path::new(GOES_ON).exists() && began.elapsed().as_secs() < seconds {
        open(9);
        sleep(Duration::from_millis(100)).await;
    }
}

static ANSWERED: AtomicU64 = AtomicU64::new(0);

pub(crate) async fn attack(seconds: u64) {
    let wrong = stranger::of_another_cluster();
    let mut number = 0_usize;
    let step = || {
        for (node, port) in (1..=3).flat_map(|node| PORTS.map(|port| (node, port))) {
            number += 1;
            let from = FIRST_ADDRESS + (number % usize::from(ADDRESSES)) as u8;
            tokio::spawn(knock(
                from,
                ([192, 0, 2, node], port).into(),
                number / 7 % 4,
                wrong.clone(),
            ));
        }
    };
    let took_s = at_half_speed(seconds, step).await;
    println!(
        ": {:.0} connections a second, {} answered in all",
        number as f64 / took_s,
        ANSWERED.load(Relaxed)
    );
}

async fn knock(
    from: u8,
    to: SocketAddr,
    manner: usize,
    wrong: std::sync::Arc<rustls::ClientConfig>,
) -> std::io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(([192, 0, 2, from], 0).into())?;
    let mut tcp = timeout(Duration::from_millis(50), socket.connect(to)).await??;
    ANSWERED.fetch_add(1, Relaxed);
    let hold = Duration::from_secs(3);
    match manner {
        0 => sleep(hold).await,
        // The beginning of a handshake.
        1 => drop(tokio::join!(
            tcp.write_all(&[22, 3, 1, 0x3f, 0xff, 1]),
            sleep(hold)
        )),
        _ => drop(tokio::join!(
            timeout(hold, stranger::tls(tcp, (manner == 2).then_some(wrong))),
            sleep(hold)
        )),
    }
    Ok(())
}
