//! Finds the `HEADERS` frames in the bytes that a client sends (RFC 9113, sections 4.1 and 6.2).

use api::Bytes;

use super::hpack;

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(super) const HEAD_BYTES: usize = 9;
pub(super) const HEADERS: u8 = 1;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The size of the largest `HEADERS` frame that is buffered. A larger one passes unchanged.
const HEADERS_BYTES: usize = 64 * 1024;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    /// This many bytes of the preface have passed.
    Preface(usize),
    #[default]
    Start,
    /// At the head of a frame.
    Head,
    /// This many bytes of a frame are left, and pass unchanged.
    Payload(usize),
    /// All further bytes pass unchanged.
    Done,
}

/// Replaces invalid values of `:authority` in the bytes of one connection.
#[derive(Default)]
pub(super) struct Rewriter {
    state: State,
    /// The beginning of a frame that cannot be passed on yet.
    input: Vec<u8>,
    output: Bytes,
    has_replaced: bool,
}

impl Rewriter {
    /// Whether later bytes need not pass through this, once its output is taken.
    pub(super) fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// Takes at most `max` bytes of the output.
    pub(super) fn take(&mut self, max: usize) -> Bytes {
        self.output.split_to(max.min(self.output.len()))
    }

    /// Passes on what is buffered, because the connection has ended.
    pub(super) fn finish(&mut self) {
        self.state = State::Done;
        self.push(&[]);
    }

    /// Handles received bytes. All earlier output must have been taken.
    pub(super) fn push(&mut self, received: &[u8]) {
        let mut input = std::mem::take(&mut self.input);
        input.extend_from_slice(received);
        let (mut output, mut used) = (Vec::new(), 0);
        while used < input.len()
            && let Some(count) = self.step(&input[used..], &mut output)
        {
            used += count;
        }
        input.drain(..used);
        (self.input, self.output) = (input, output.into());
    }

    /// Moves the first bytes of `input` to `output`. Returns their number; `None` if it needs more.
    fn step(&mut self, input: &[u8], output: &mut Vec<u8>) -> Option<usize> {
        let (count, next) = match self.state {
            State::Done => (input.len(), State::Done),
            State::Start => (0, State::Preface(0)),
            State::Preface(at) => match PREFACE.get(at) {
                None => (0, State::Head),
                Some(expected) if *expected == input[0] => (1, State::Preface(at + 1)),
                Some(_) => (0, State::Done),
            },
            State::Payload(left) if left > input.len() => {
                (input.len(), State::Payload(left - input.len()))
            }
            State::Payload(left) => (left, State::Head),
            State::Head => {
                let head: &[u8; HEAD_BYTES] = input.first_chunk()?;
                let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
                if head[3] != HEADERS || length > HEADERS_BYTES {
                    (HEAD_BYTES, State::Payload(length))
                } else if let Some(frame) = replace(input.get(..HEAD_BYTES + length)?) {
                    self.has_replaced = true;
                    output.extend(frame);
                    return Some(HEAD_BYTES + length);
                } else {
                    (HEAD_BYTES + length, if self.has_replaced { State::Head } else { State::Done })
                }
            }
        };
        self.state = next;
        output.extend_from_slice(&input[..count]);
        Some(count)
    }
}

/// A `HEADERS` frame with a valid `:authority`; `None` if `frame` has no invalid one.
pub(super) fn replace(frame: &[u8]) -> Option<Vec<u8>> {
    let has = |flag: u8| usize::from(frame[4] & flag != 0);
    let start = HEAD_BYTES + has(PADDED) + 5 * has(PRIORITY);
    let padding = has(PADDED) * usize::from(*frame.get(HEAD_BYTES)?);
    let (before, after) = (frame.get(..start)?, frame.len().checked_sub(padding)?);
    let block = hpack::replace_authority(frame.get(start..after)?)?;
    let mut replaced = [before, &block, &frame[after..]].concat();
    let length = (replaced.len() - HEAD_BYTES) as u32;
    replaced[..3].copy_from_slice(&length.to_be_bytes()[1..]);
    Some(replaced)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// The output for input that arrives in pieces of this size, and whether the rewriter is done.
    fn rewritten(input: &[u8], piece: usize) -> (Vec<u8>, bool) {
        let (mut rewriter, mut output) = (Rewriter::default(), Vec::new());
        for piece in input.chunks(piece) {
            rewriter.push(piece);
            output.extend(rewriter.take(usize::MAX));
        }
        let is_done = rewriter.is_done();
        rewriter.finish();
        output.extend(rewriter.take(usize::MAX));
        (output, is_done)
    }

    #[test]
    fn every_invalid_authority_is_replaced_however_the_bytes_arrive() {
        let connection = |field: &[u8]| {
            let padded = [&[2, 0, 0, 0, 0, 16], field, &[0, 0]].concat();
            let frames = [
                frame(4, 0, &[]),
                frame(HEADERS, 4, field),
                frame(0, 0, &frame(HEADERS, 4, b"\x41\x03a/b")),
                frame(HEADERS, 4, b"\xbe"),
                frame(HEADERS, 4 | PADDED | PRIORITY, &padded),
            ];
            [PREFACE, &frames.concat()].concat()
        };
        for piece in 1..150 {
            let expected = (connection(b"\x41\x82\x18\xc7"), false);
            assert_eq!(rewritten(&connection(b"\x41\x03a/b"), piece), expected, "{piece}");
        }
    }

    #[test]
    fn other_connections_pass_unchanged() {
        let valid = [PREFACE, &frame(HEADERS, 4, b"\x41\x03a:1"), b"anything"].concat();
        for (input, is_done) in [
            (&valid[..], true),
            (b"PUT / HTTP/1.1\r\n\r\n", true),
            (&valid[..PREFACE.len() + 11], false),
            (&[PREFACE, &frame(HEADERS, PADDED | PRIORITY, &[200])].concat(), true),
            (&[PREFACE, &frame(HEADERS, 0, &[])].concat(), true),
        ] {
            for piece in [1, 7, 100] {
                assert_eq!(rewritten(input, piece), (input.to_vec(), is_done), "{input:?}");
            }
        }
    }
}
