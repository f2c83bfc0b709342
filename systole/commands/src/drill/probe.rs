//! Measures what a client sees: tries a service again and again, and finds the times without an answer.

use client::{Failure, exit};
use ocf_agents::probe::{Probe, Trier};
use serde::Serialize;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};
use tokio::{
    runtime::{Builder, Runtime},
    time::sleep,
};

/// The time between two attempts, which is how exact the figures are.
const INTERVAL: Duration = Duration::from_millis(50);

/// The time for one attempt over the network, and for one command.
const NETWORK_LIMIT: Duration = Duration::from_secs(3);
const COMMAND_LIMIT: Duration = Duration::from_secs(10);

/// Without a failed attempt, a time between two answers is an outage if it exceeds twice the usual one by this much.
const HICCUP_MS: i64 = 400;

fn prepare(probe: &Probe) -> Result<Trier, Failure> {
    let limit = match probe.is_command() {
        true => COMMAND_LIMIT,
        false => NETWORK_LIMIT,
    };
    let trier = probe.prepare("systole-drill", limit);
    trier.map_err(|why| Failure::new(exit::ERROR, format!("cannot probe {probe}: {why}")))
}

fn runtime() -> Result<Runtime, Failure> {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    runtime.map_err(|error| Failure::new(exit::ERROR, format!("cannot start the probes: {error}")))
}

/// Makes sure that every probe gets an answer now: otherwise it would measure nothing.
pub(super) fn check(probes: &[Probe]) -> Result<(), Failure> {
    probes.iter().try_for_each(|probe| {
        runtime()?
            .block_on(prepare(probe)?.attempt())
            .map_err(|why| {
                let text = format!("the probe {probe} fails even before the drill: {why}");
                Failure::new(exit::UNSAFE, text)
            })
    })
}

/// One try, in milliseconds since the probing began.
#[derive(Clone, Debug)]
struct Attempt {
    began_ms: i64,
    ended_ms: i64,
    result: Result<(), String>,
}

type Log = Arc<Mutex<Vec<Attempt>>>;

fn locked(log: &Log) -> MutexGuard<'_, Vec<Attempt>> {
    log.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Probes at work, until this is dropped.
pub(super) struct Probing {
    _runtime: Runtime,
    began: Instant,
    logs: Vec<(String, Log)>,
}

impl Probing {
    /// Returns when each probe has had its first answer, from which an outage can be counted.
    pub(super) fn begin(probes: Vec<Probe>) -> Result<Self, Failure> {
        let (runtime, began, mut logs) = (runtime()?, Instant::now(), Vec::new());
        for probe in probes {
            let log = Log::default();
            runtime.spawn(keep_trying(
                prepare(&probe)?,
                probe.is_command(),
                began,
                log.clone(),
            ));
            logs.push((probe.to_string(), log));
        }
        let probing = Self {
            _runtime: runtime,
            began,
            logs,
        };
        loop {
            match probing.silent_since(began).first() {
                None => return Ok(probing),
                Some((probe, why)) if began.elapsed() > COMMAND_LIMIT => {
                    let text = format!("the probe {probe} fails even before the drill: {why}");
                    return Err(Failure::new(exit::UNSAFE, text));
                }
                Some(_) => thread::sleep(INTERVAL),
            }
        }
    }

    /// The probes for which no attempt has succeeded that began after `since`, each with its last error.
    pub(super) fn silent_since(&self, since: Instant) -> Vec<(String, String)> {
        let since_ms = ms(since.saturating_duration_since(self.began));
        let silent = self.logs.iter().filter_map(|(probe, log)| {
            let log = locked(log);
            let mut latest = log.iter().rev();
            let answers = latest
                .clone()
                .any(|a| a.began_ms >= since_ms && a.result.is_ok());
            let why = latest.find_map(|attempt| attempt.result.clone().err());
            (!answers).then(|| (probe.clone(), why.unwrap_or_else(|| "no answer".to_owned())))
        });
        silent.collect()
    }

    pub(super) fn end(self) -> Vec<Measured> {
        let (end_ms, logs) = (ms(self.began.elapsed()), self.logs.iter());
        logs.map(|(probe, log)| Measured::of(probe, &locked(log), end_ms))
            .collect()
    }
}

fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// An attempt over the network does not wait for the one before, which may hang long after the service is back.
async fn keep_trying(trier: Trier, is_command: bool, origin: Instant, log: Log) {
    loop {
        let (own, log) = (trier.clone(), log.clone());
        let attempt = tokio::spawn(async move {
            let began_ms = ms(origin.elapsed());
            let result = own.attempt().await;
            let ended_ms = ms(origin.elapsed());
            locked(&log).push(Attempt {
                began_ms,
                ended_ms,
                result,
            });
        });
        if is_command {
            let _ = attempt.await;
        }
        sleep(INTERVAL).await;
    }
}

/// What a probe has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Measured {
    pub(super) probe: String,
    pub(super) attempts: usize,
    /// The length of each outage, from the last answer before it to the first after it.
    pub(super) outages_ms: Vec<i64>,
}

impl Measured {
    /// `attempts` are in the order in which they ended.
    fn of(probe: &str, attempts: &[Attempt], end_ms: i64) -> Self {
        let (good, bad): (Vec<_>, Vec<_>) = attempts.iter().partition(|a| a.result.is_ok());
        let answers = || good.iter().map(|attempt| attempt.ended_ms);
        let gaps: Vec<_> = answers().zip(answers().skip(1).chain([end_ms])).collect();
        let mut lengths: Vec<i64> = gaps.iter().map(|(from, to)| to - from).collect();
        lengths.sort_unstable();
        let usual_ms = lengths
            .get(lengths.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or(0);
        let outages = gaps.iter().filter(|(from, to)| {
            let has_failure = bad.iter().any(|a| (*from..*to).contains(&a.began_ms));
            has_failure || to - from > 2 * usual_ms + HICCUP_MS
        });
        Self {
            probe: probe.to_owned(),
            attempts: attempts.len(),
            outages_ms: outages.map(|(from, to)| to - from).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outages(attempts: &[(i64, i64, bool)], end_ms: i64) -> Vec<i64> {
        let attempts = attempts.iter().map(|&(began_ms, ended_ms, ok)| Attempt {
            began_ms,
            ended_ms,
            result: if ok { Ok(()) } else { Err(String::new()) },
        });
        Measured::of("", &attempts.collect::<Vec<_>>(), end_ms).outages_ms
    }

    #[test]
    fn an_outage_lasts_from_answer_to_answer() {
        let before = [(0, 1, true), (50, 51, true), (100, 101, true)];
        let with = |rest: &[_], end_ms| outages(&[&before, rest].concat(), end_ms);
        assert_eq!(with(&[], 150), [0; 0]);
        assert_eq!(with(&[(150, 151, false), (200, 201, true)], 250), [100]);
        let hung = [(900, 901, true), (950, 951, true), (150, 960, false)];
        assert_eq!(
            with(&hung, 1_000),
            [800],
            "it ends before a hanging attempt"
        );
        assert_eq!(with(&[(150, 1_151, true)], 1_200), [1_050], "a late answer");
        assert_eq!(with(&[(150, 151, false)], 5_101), [5_000], "never back");
    }

    #[test]
    fn a_slow_command_is_no_outage() {
        let slow = [(0, 900, true), (950, 1_850, true), (1_900, 2_900, true)];
        assert_eq!(outages(&slow, 3_000), [0; 0]);
    }
}
