//! The packets of IPMI 2.0 over LAN (RMCP+). Sections are those of the IPMI specification, version 2.0.
//!
//! Nothing here does I/O, and whatever cannot be read or verified is `None`.

use super::suite::Suite;
use aes::{
    Aes128,
    cipher::{BlockModeDecrypt, BlockModeEncrypt, KeyIvInit},
};
use ipmi_rs::connection::{Message, Response};

/// The RMCP header of an IPMI packet (13.1.3).
const RMCP: [u8; 4] = [0x06, 0x00, 0xff, 0x07];
/// The format of IPMI 2.0 sessions, where IPMI 1.5 has its authentication type (13.6).
const PLUS: u8 = 0x06;
/// The payload type of an IPMI message that is encrypted and authenticated.
const PROTECTED: u8 = 0xc0;
/// Length of the session header, after the RMCP header.
const HEADER: usize = 12;
/// The addresses of the BMC and of a remote console.
const BMC: u8 = 0x20;
const CONSOLE: u8 = 0x81;
const BLOCK: usize = 16;

/// Encodes a request (13.8). Its response has the same `number`, modulo 64.
pub(super) fn request(message: &Message, number: u8) -> Vec<u8> {
    let head = [BMC, message.netfn_raw() << 2];
    let body = [&[CONSOLE, number << 2, message.cmd()], message.data()].concat();
    [&head[..], &[checksum(&head)], &body, &[checksum(&body)]].concat()
}

/// Decodes the response to a request, and not a late one to another.
pub(super) fn response(request: &Message, number: u8, bytes: &[u8]) -> Option<Response> {
    let [_, function, _, _, answers, command, data @ .., _] = bytes else {
        return None;
    };
    let wanted = (request.netfn_raw() | 1, number % 64, request.cmd());
    let message = Message::new_raw(function >> 2, *command, data.to_vec());
    Response::new(message, number.into())
        .filter(|_| (function >> 2, answers >> 2, *command) == wanted)
}

pub(super) fn checksum(bytes: &[u8]) -> u8 {
    bytes.iter().fold(0, |sum, byte| sum.wrapping_sub(*byte))
}

/// Wraps a message for outside any session, in the format of IPMI 1.5, which every BMC reads.
pub(super) fn sessionless(message: &[u8]) -> Vec<u8> {
    [&RMCP[..], &[0; 9], &[message.len() as u8], message].concat()
}

/// The reverse of [`sessionless`].
pub(super) fn from_sessionless(packet: &[u8]) -> Option<&[u8]> {
    let [0, _, _, _, _, _, _, _, _, length, rest @ ..] = after_rmcp(packet)? else {
        return None;
    };
    rest.get(..usize::from(*length))
}

/// Wraps a step of the login.
pub(super) fn login(kind: u8, payload: &[u8]) -> Vec<u8> {
    framed(kind, [0; 4], 0, payload)
}

/// Returns the payload of a packet of this type.
pub(super) fn payload(kind: u8, packet: &[u8]) -> Option<&[u8]> {
    let (&[PLUS, found, .., low, high], rest) =
        after_rmcp(packet)?.split_first_chunk::<HEADER>()?
    else {
        return None;
    };
    let length = usize::from(u16::from_le_bytes([low, high]));
    rest.get(..length).filter(|_| found == kind)
}

fn framed(kind: u8, session: [u8; 4], sequence: u32, payload: &[u8]) -> Vec<u8> {
    let (sequence, length) = (sequence.to_le_bytes(), (payload.len() as u16).to_le_bytes());
    [
        &RMCP[..],
        &[PLUS, kind],
        &session,
        &sequence,
        &length,
        payload,
    ]
    .concat()
}

fn after_rmcp(packet: &[u8]) -> Option<&[u8]> {
    let ([version, _, _, class], rest) = packet.split_first_chunk()?;
    ([*version, *class] == [RMCP[0], RMCP[3]]).then_some(rest)
}

/// The ids and keys of a session.
pub(super) struct Keys {
    suite: Suite,
    /// Our id for the session, and the BMC's.
    ours: [u8; 4],
    pub(super) theirs: [u8; 4],
    integrity: Vec<u8>,
    encryption: [u8; BLOCK],
    sequence: u32,
}

impl Keys {
    /// Derives the keys from the session integrity key (13.32).
    pub(super) fn new(suite: Suite, ours: [u8; 4], theirs: [u8; 4], session_key: &[u8]) -> Self {
        let second = suite.sign(session_key, &[&[2; 20]]);
        Self {
            suite,
            ours,
            theirs,
            integrity: suite.sign(session_key, &[&[1; 20]]),
            encryption: second.first_chunk().copied().unwrap_or_default(),
            sequence: 0,
        }
    }

    /// Encrypts and signs the next message of the session (13.28.4 and 13.29).
    pub(super) fn seal(&mut self, message: &[u8]) -> Vec<u8> {
        let padding = (BLOCK - 1 - message.len() % BLOCK) as u8;
        let mut text = message.to_vec();
        text.extend((1..=padding).chain([padding]));
        let vector: [u8; BLOCK] = rand::random();
        let mut cipher = cbc::Encryptor::<Aes128>::new(&self.encryption.into(), &vector.into());
        for block in text.as_chunks_mut::<BLOCK>().0 {
            cipher.encrypt_block(block.into());
        }
        self.sequence += 1;
        let payload = [&vector[..], &text].concat();
        let mut packet = framed(PROTECTED, self.theirs, self.sequence, &payload);
        // Header and payload are multiples of four bytes, so the padding to the next one is always the same.
        packet.extend([0xff, 0xff, 2, RMCP[3]]);
        let check = self.suite.sign(&self.integrity, &[&packet[RMCP.len()..]]);
        packet.extend(check.iter().take(self.suite.check_length()));
        packet
    }

    /// Verifies and decrypts a packet of this session.
    pub(super) fn open(&self, packet: &[u8]) -> Option<Vec<u8>> {
        let (suite, all) = (self.suite, after_rmcp(packet)?);
        let (signed, check) = all.split_at(all.len().checked_sub(suite.check_length())?);
        if !suite.is_signed(check, &self.integrity, &[signed]) || signed.get(2..6)? != self.ours {
            return None;
        }
        let (vector, text) = payload(PROTECTED, packet)?.split_first_chunk::<BLOCK>()?;
        let mut text = text.to_vec();
        let mut cipher = cbc::Decryptor::<Aes128>::new(&self.encryption.into(), vector.into());
        for block in text.as_chunks_mut::<BLOCK>().0 {
            cipher.decrypt_block(block.into());
        }
        let padding = usize::from(text.pop()?);
        text.truncate(text.len().checked_sub(padding)?);
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packet_that_was_changed_or_cut_is_not_opened() {
        let mut keys = Keys::new(Suite::Seventeen, [7; 4], [7; 4], b"key");
        let packet = keys.seal(b"a message of some length");
        assert_eq!(keys.open(&packet).unwrap(), b"a message of some length");
        for at in RMCP.len()..packet.len() {
            let mut changed = packet.clone();
            changed[at] ^= 1;
            assert_eq!(keys.open(&changed), None, "{at}");
            assert_eq!(keys.open(&packet[..at]), None, "{at}");
        }
        assert_eq!(
            Keys::new(Suite::Seventeen, [8; 4], [7; 4], b"key").open(&packet),
            None
        );
    }

    #[test]
    fn a_late_reply_does_not_answer_the_next_command() {
        let command = |number| Message::new_raw(0, number, Vec::new());
        let reply = [CONSOLE, 1 << 2, 0, BMC, 5 << 2, 1, 0, 0x21, 0];
        assert_eq!(response(&command(1), 5, &reply).unwrap().data(), [0x21]);
        assert_eq!(response(&command(1), 6, &reply), None);
        assert_eq!(response(&command(2), 5, &reply), None);
    }
}
