//! Compression of gRPC messages. As in Go's gRPC and therefore in etcd, an answer is compressed
//! only if its request was. Most clients accept gzip but do not use it themselves, and on a fast
//! network compression costs more time than it saves.

use http::{HeaderMap, HeaderName, HeaderValue};
use tonic::metadata::MetadataMap;

const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
/// The header that names the compressions that the client accepts.
const ACCEPTED: HeaderName = HeaderName::from_static("grpc-accept-encoding");
const GZIP: HeaderValue = HeaderValue::from_static("gzip");

/// Rewrites a request's accepted encodings, so that tonic compresses the answer only if the request
/// is compressed.
pub(super) fn mirror_compression(headers: &mut HeaderMap) {
    if headers.get(ENCODING).is_some_and(|encoding| encoding == GZIP) {
        headers.insert(ACCEPTED, GZIP);
    } else {
        headers.remove(ACCEPTED);
    }
}

/// Whether tonic will compress the answer to a request that has passed [`mirror_compression`].
pub(super) fn is_wanted(metadata: &MetadataMap) -> bool {
    metadata.as_ref().contains_key(ACCEPTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compressed_requests_get_compressed_answers() {
        let accepted = |encoding: Option<&'static str>| {
            let mut headers = HeaderMap::from_iter([(ACCEPTED, GZIP)]);
            headers.extend(encoding.map(|encoding| (ENCODING, HeaderValue::from_static(encoding))));
            mirror_compression(&mut headers);
            headers.contains_key(ACCEPTED)
        };
        assert!(accepted(Some("gzip")));
        assert!(!accepted(None) && !accepted(Some("identity")));
    }
}
