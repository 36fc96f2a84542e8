//! Reads a large range in several requests, all at the same revision.

use api::Error;
use api::kv::{RangeRequest, RangeResponse};
use api::session::{Request, Response};

use crate::page::state::connection::{Connection, unexpected_response};

/// The initial number of keys per request. It is lowered if the values are large.
const KEYS_PER_PAGE: i64 = 1000;

/// A paginated read.
pub(crate) struct RangePager {
    connection: Connection,
    rest: Option<RangeRequest>,
}

impl RangePager {
    pub(crate) fn new(connection: Connection, range: RangeRequest) -> Self {
        Self { connection, rest: Some(RangeRequest { limit: KEYS_PER_PAGE, ..range }) }
    }

    /// Reads the next part of the range. Returns `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<RangeResponse>, Error> {
        let Some(mut range) = self.rest.take() else { return Ok(None) };
        let read = loop {
            match self.connection.request(&Request::Range(range.clone())).await.result {
                Ok(Response::Range(read)) => break read,
                Ok(_) => return Err(unexpected_response()),
                // The response is too large for one message, so retry with fewer keys.
                Err(Error::Invalid(_)) if range.limit > 1 => range.limit = (range.limit / 4).max(1),
                Err(error) => return Err(error),
            }
        };
        self.rest = api::paging::next_page(range, &read);
        Ok(Some(read))
    }
}
