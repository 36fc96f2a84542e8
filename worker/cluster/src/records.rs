//! The records between the host and the module. All numbers are little-endian.
//!
//! ```text
//!  │ kind: u32 │ id: u32 │ number: u32 │ length: u32 │ bytes … │
//! ```

/// The statuses with which a start, a fault or a report ends. They are those of HTTP.
pub(crate) const OK: u32 = 200;
pub(crate) const BAD_REQUEST: u32 = 400;
pub(crate) const CONFLICT: u32 = 409;

/// A record of the host.
pub(crate) enum Input<'a> {
    Start { id: u32, bytes: &'a [u8] },
    Fault { id: u32, line: &'a [u8] },
    Report { id: u32 },
    Reserved { port: u32, url: Result<String, String> },
    Connected { id: u32, port: u32 },
    Disconnected { id: u32 },
    Call { id: u32, connection: u32, head: String },
    OfCall { id: u32, event: CallEvent },
}

/// What a client does after it has begun a call.
pub(crate) enum CallEvent {
    Data(Vec<u8>),
    DataEnd,
    Cancel,
    Hold(bool),
}

impl<'a> Input<'a> {
    /// Takes the first record off the bytes; `None` if it is malformed.
    pub(crate) fn read(rest: &mut &'a [u8]) -> Option<Self> {
        let (kind, id, number, bytes) = split(rest)?;
        let text = || String::from_utf8_lossy(bytes).into_owned();
        Some(match kind {
            1 => Self::Start { id, bytes },
            2 => Self::Fault { id, line: bytes },
            3 => Self::Report { id },
            4 => Self::Reserved { port: id, url: (number != 0).then(text).ok_or_else(text) },
            5 => Self::Connected { id, port: number },
            6 => Self::Disconnected { id },
            7 => Self::Call { id, connection: number, head: text() },
            8 => Self::OfCall { id, event: CallEvent::Data(bytes.into()) },
            9 => Self::OfCall { id, event: CallEvent::DataEnd },
            10 => Self::OfCall { id, event: CallEvent::Cancel },
            11 => Self::OfCall { id, event: CallEvent::Hold(number != 0) },
            _ => return None,
        })
    }
}

/// Takes the kind, the id, the number and the bytes of a record.
pub(crate) fn split<'a>(rest: &mut &'a [u8]) -> Option<(u32, u32, u32, &'a [u8])> {
    let mut field = || Some(u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?));
    let kind = field()?;
    let id = field()?;
    let number = field()?;
    let length = field()?;
    Some((kind, id, number, rest.split_off(..length as usize)?))
}

/// The records for the host.
#[derive(Default)]
pub(crate) struct Outputs(Vec<u8>);

impl Outputs {
    pub(crate) fn data(&mut self, call: u32, bytes: &[u8]) {
        self.push(1, call, 0, bytes);
    }

    pub(crate) fn end(&mut self, id: u32, status: u32, text: &str) {
        self.push(2, id, status, text.as_bytes());
    }

    /// Asks for the TCP port with this number, or for any with 0.
    pub(crate) fn reserve(&mut self, port: u32, number: u32) {
        self.push(3, port, number, &[]);
    }

    pub(crate) fn listen(&mut self, port: u32, accepts: bool) {
        self.push(4, port, accepts.into(), &[]);
    }

    pub(crate) fn pass(&mut self, connection: u32, passes: bool) {
        self.push(5, connection, passes.into(), &[]);
    }

    pub(crate) fn drop_connection(&mut self, connection: u32) {
        self.push(6, connection, 0, &[]);
    }

    pub(crate) fn wake(&mut self, after_ms: u64) {
        self.push(7, 0, after_ms.try_into().unwrap_or(u32::MAX), &[]);
    }

    pub(crate) fn push(&mut self, kind: u32, id: u32, number: u32, bytes: &[u8]) {
        let header = [kind, id, number, bytes.len() as u32];
        self.0.extend_from_slice(header.map(u32::to_le_bytes).as_flattened());
        self.0.extend_from_slice(bytes);
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}
