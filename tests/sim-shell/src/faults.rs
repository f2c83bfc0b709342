//! Injects random faults that depend on the seed.

use crate::{
    harness::{Event, Failure, Harness},
    world::Program,
};
use rand::RngExt;
use std::time::Duration;

/// Largest jump of a wall clock: three days.
const JUMP_S: i64 = 3 * 24 * 3_600;

impl Harness<'_> {
    /// Injects one fault. Most faults end by themselves.
    pub(crate) fn fault(&mut self) {
        let count = self.count;
        let one = self.random.random_range(0..count);
        let other = (one + self.random.random_range(1..count)) % count;
        let lasts = Duration::from_millis(self.random.random_range(300..7_000));
        let kinds = if count > 2 && count.is_multiple_of(2) {
            150
        } else {
            120
        };
        match self.random.random_range(0..kinds) {
            0..15 => self.for_a_time(Event::PowerOff(one), Event::PowerOn(one), lasts),
            15..32 => {
                let operations = self.random.random_range(1..60);
                let off = Event::PowerOffInWrite(one, operations);
                // Switched on again some time after it went off, whenever that happens.
                self.for_a_time(off, Event::PowerOn(one), lasts + Duration::from_secs(3));
            }
            32..42 => self.happen(Event::KillDaemon(one, Program::Crmd)),
            42..50 => self.happen(Event::KillDaemon(one, Program::Stonithd)),
            50..57 => {
                self.happen(Event::KillAll(one));
                self.plan(lasts + Duration::from_secs(8), Event::PowerOff(one));
                self.plan(lasts + Duration::from_secs(10), Event::PowerOn(one));
            }
            57..69 => self.for_a_time(Event::Cut(one, other), Event::Mend(one, other), lasts),
            69..83 => {
                for other in (0..count).filter(|o| *o != one) {
                    self.for_a_time(Event::Cut(one, other), Event::Mend(one, other), lasts);
                }
            }
            83..88 => self.cut_one_way(one, other, lasts),
            88..91 => self.deaf_or_mute(one, lasts),
            91..97 => {
                let most_ms = self.random.random_range(50..700);
                let slow = Event::Delay(one, other, most_ms);
                self.for_a_time(slow, Event::Delay(one, other, 10), lasts);
            }
            97..103 => {
                let (cut, mended) = (Event::CutDevices(one, true), Event::CutDevices(one, false));
                self.for_a_time(cut, mended, 2 * lasts);
            }
            103..107 => {
                let most_ms = self.random.random_range(100..1_500);
                let slow = Event::SlowDisk(one, most_ms);
                self.for_a_time(slow, Event::SlowDisk(one, 3), lasts);
            }
            107..112 => {
                let (full, room) = (Event::FullDisk(one, true), Event::FullDisk(one, false));
                self.for_a_time(full, room, 2 * lasts);
            }
            112..116 => {
                let by_s = self.random.random_range(-JUMP_S..=JUMP_S);
                self.happen(Event::Calendar(one, by_s));
            }
            116..120 => self.all_off(),
            _ => self.halve(one, 2 * lasts),
        }
    }

    /// Cuts off one machine after the other until the last serves alone. The others then boot, and reach only each other.
    pub(crate) fn leave_out_last_voter(&mut self) -> Result<(), Failure> {
        let last = self.count - 1;
        for one in 0..last {
            self.happen(Event::CutDevices(one, true));
            (one + 1..=last).for_each(|other| self.happen(Event::Cut(one, other)));
            self.happen(Event::PowerOff(one));
            self.for_a_while(Duration::from_secs(12))?;
        }
        for one in 0..last {
            self.happen(Event::CutDevices(one, false));
            (one + 1..last).for_each(|other| self.happen(Event::Mend(one, other)));
            self.happen(Event::SwitchedOnByHand(one));
        }
        // The next faults may fall into the fencing, into the vote, or after both.
        let wait_s = self.random.random_range(10..25);
        self.for_a_while(Duration::from_secs(wait_s))
    }

    fn for_a_time(&mut self, begin: Event, end: Event, lasts: Duration) {
        self.happen(begin);
        self.plan(lasts, end);
    }

    fn cut_one_way(&mut self, from: usize, to: usize, lasts: Duration) {
        let cut = |cut| Event::CutOneWay(from, to, cut);
        self.for_a_time(cut(true), cut(false), lasts);
    }

    /// Cuts one direction of a machine's links: it receives nothing, or nobody receives anything from it.
    fn deaf_or_mute(&mut self, one: usize, lasts: Duration) {
        let deaf = self.random.random_bool(0.5);
        for other in (0..self.count).filter(|o| *o != one) {
            match deaf {
                true => self.cut_one_way(other, one, lasts),
                false => self.cut_one_way(one, other, lasts),
            }
        }
    }

    /// Cuts off the half that begins with this machine, or its power.
    fn halve(&mut self, first: usize, lasts: Duration) {
        let machines: Vec<usize> = (first..first + self.count)
            .map(|m| m % self.count)
            .collect();
        let (half, others) = machines.split_at(self.count / 2);
        let is_cut = self.random.random_bool(0.5);
        for &one in half {
            match is_cut {
                true => others.iter().for_each(|&other| {
                    self.for_a_time(Event::Cut(one, other), Event::Mend(one, other), lasts)
                }),
                false => self.for_a_time(Event::PowerOff(one), Event::PowerOn(one), lasts),
            }
        }
    }

    fn all_off(&mut self) {
        for machine in 0..self.count {
            let off_ms = self.random.random_range(500..5_000);
            let (off, on) = (Event::PowerOff(machine), Event::PowerOn(machine));
            self.for_a_time(off, on, Duration::from_millis(off_ms));
        }
    }
}
