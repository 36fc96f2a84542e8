//! Splits a byte stream into JSON values.

/// The size limit of one JSON value. It allows for the largest request, encoded in base64.
pub const VALUE_BYTES: usize = 16 * 1024 * 1024;

/// Buffers bytes, and returns each top-level JSON value once it is complete.
#[derive(Debug, Default)]
pub struct Values {
    bytes: Vec<u8>,
    /// The length of the prefix of `bytes` that has been returned.
    start: usize,
    /// Whether the next value has more than white space so far.
    has_text: bool,
    /// The length of the prefix of `bytes` that has been scanned.
    scanned: usize,
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl Values {
    /// Appends received bytes.
    pub fn add(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// The next complete value. Input without an opening bracket is returned line by line, so that
    /// the parser can reject it.
    pub fn next_value(&mut self) -> Option<Vec<u8>> {
        while let Some(&byte) = self.bytes.get(self.scanned) {
            self.scanned += 1;
            self.has_text |= !byte.is_ascii_whitespace();
            let is_escaped = std::mem::take(&mut self.is_escaped);
            match byte {
                b'\\' if self.in_string => self.is_escaped = !is_escaped,
                b'"' => self.in_string = self.in_string == is_escaped,
                _ if self.in_string => {}
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            let ends = !self.in_string && matches!(byte, b'}' | b']' | b'\n') && self.depth == 0;
            if ends && std::mem::take(&mut self.has_text) {
                return Some(self.take_scanned());
            }
        }
        // Returned values are removed together: moving the rest after each would be quadratic.
        self.bytes.drain(..self.start);
        self.scanned -= std::mem::take(&mut self.start);
        None
    }

    fn take_scanned(&mut self) -> Vec<u8> {
        if (self.start, self.scanned) == (0, self.bytes.len()) {
            self.scanned = 0;
            return std::mem::take(&mut self.bytes);
        }
        let start = std::mem::replace(&mut self.start, self.scanned);
        self.bytes[start..self.scanned].to_vec()
    }

    /// Whether the incomplete value is already too large.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.bytes.len() - self.start > VALUE_BYTES
    }

    /// The remaining bytes, which are an incomplete value; `None` if there are none.
    #[must_use]
    pub fn rest(self) -> Option<Vec<u8>> {
        let rest = &self.bytes[self.start..];
        (!rest.trim_ascii().is_empty()).then(|| rest.to_vec())
    }
}
