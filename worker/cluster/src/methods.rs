//! The methods of etcd's API that are more than one request to the node with its answer.

use api::cluster::MemberListResponse;
use api::history::HistoryPartResponse;
use api::kv::{RangeRequest, RangeResponse, RangeStreamResponse};
use api::maintenance::{HashKvResponse, HashResponse, SnapshotResponse, StatusResponse};
use api::session::{RangePartRequest, RangePartResponse};
use api::{Bytes, Code, Error, Message, Result};
use backup::Export;
use faults::member_name;

/// The size of the parts in which a backup is sent, as in etcd.
const BLOB_BYTES: usize = 32 * 1024;
/// The answers of gRPC's health service.
const SERVING: [u8; 2] = [8, 1];
const SERVICE_UNKNOWN: [u8; 2] = [8, 3];

/// A method, with the state of one call of it.
pub(crate) enum Method {
    /// One request of the node or of a recipe, and its answer.
    Unary,
    Watch,
    Observe,
    KeepAlive,
    Status,
    Hash,
    /// With the URLs by which a client that has a name reaches the members.
    MemberList(Vec<String>),
    /// With the rest of the range, and the header and the count of the parts so far.
    RangeStream(Box<(RangeRequest, RangeResponse)>),
    /// With the bytes that were sent.
    Snapshot(Box<Export>, u64),
    Health {
        is_stream: bool,
    },
    Downgrade,
}

/// What a call does next.
#[derive(Default)]
pub(crate) struct Next {
    pub(crate) answers: Vec<Vec<u8>>,
    /// A request for the node, and its name unless it is the call's own method.
    pub(crate) request: Option<(Option<&'static str>, Vec<u8>)>,
    pub(crate) is_end: bool,
}

impl Method {
    pub(crate) fn of(path: &str, own_urls: Option<Vec<String>>) -> Self {
        match path {
            "/etcdserverpb.Watch/Watch" => Self::Watch,
            "/v3electionpb.Election/Observe" => Self::Observe,
            "/etcdserverpb.Lease/LeaseKeepAlive" => Self::KeepAlive,
            "/etcdserverpb.Maintenance/Status" => Self::Status,
            "/etcdserverpb.Maintenance/Hash" => Self::Hash,
            "/etcdserverpb.Maintenance/Snapshot" => Self::Snapshot(Box::new(Export::new()), 0),
            "/etcdserverpb.Maintenance/Downgrade" => Self::Downgrade,
            "/etcdserverpb.Cluster/MemberList" => own_urls.map_or(Self::Unary, Self::MemberList),
            "/etcdserverpb.KV/RangeStream" => Self::RangeStream(<_>::default()),
            "/grpc.health.v1.Health/Check" => Self::Health { is_stream: false },
            "/grpc.health.v1.Health/Watch" => Self::Health { is_stream: true },
            _ => Self::Unary,
        }
    }

    /// Whether the answers are events, which belong to no single request.
    pub(crate) fn has_events(&self) -> bool {
        matches!(self, Self::Watch | Self::Observe)
    }

    pub(crate) fn takes_stream(&self) -> bool {
        matches!(self, Self::Watch | Self::KeepAlive)
    }

    /// Takes a message of the client.
    pub(crate) fn request(&mut self, message: Vec<u8>) -> Result<Next> {
        Ok(match self {
            Self::Health { is_stream } => {
                // The request is one text, the name of a service. etcd has only the empty name.
                match decode::<String>(&message)?.is_empty() {
                    true => Next::answer(SERVING.into(), !*is_stream),
                    false if *is_stream => Next::answer(SERVICE_UNKNOWN.into(), false),
                    false => return Err(Error::Other(Code::NotFound, "unknown service".into())),
                }
            }
            Self::Downgrade => {
                let text = "kvorum: members in WebAssembly have no Downgrade; it needs the real \
                            server, which `kvorum test` runs";
                return Err(Error::Unimplemented(text.into()));
            }
            Self::RangeStream(state) => {
                state.0 = decode(&message)?;
                next_part(&state.0, Vec::new())
            }
            Self::Snapshot(export, _) => next_history(export, Vec::new()),
            _ => Next { request: Some((None, message)), ..Next::default() },
        })
    }

    /// Takes an answer of the node.
    pub(crate) fn answer(&mut self, message: Vec<u8>) -> Result<Next> {
        let last = match self {
            Self::Watch | Self::Observe | Self::KeepAlive => {
                return Ok(Next::answer(message, false));
            }
            Self::RangeStream(state) => return Ok(range_part(state, decode(&message)?)),
            Self::Snapshot(export, sent) => return history_part(export, sent, decode(&message)?),
            Self::Status => {
                let mut status: StatusResponse = decode(&message)?;
                // etcdctl divides by the size.
                status.db_size_in_use = status.db_size_in_use.max(1);
                status.db_size = status.db_size.max(1);
                status.encode_to_vec()
            }
            Self::Hash => {
                let HashKvResponse { header, hash, .. } = decode(&message)?;
                HashResponse { header, hash }.encode_to_vec()
            }
            Self::MemberList(urls) => {
                let mut list: MemberListResponse = decode(&message)?;
                for member in &mut list.members {
                    if let Some(index) =
                        (0..urls.len()).find(|index| member_name(*index) == member.name)
                    {
                        member.client_urls = vec![urls[index].clone()];
                    }
                }
                list.encode_to_vec()
            }
            Self::Unary | Self::Health { .. } | Self::Downgrade => message,
        };
        Ok(Next::answer(last, true))
    }
}

impl Next {
    fn answer(message: Vec<u8>, is_end: bool) -> Self {
        Self { answers: vec![message], request: None, is_end }
    }
}

fn range_part(state: &mut (RangeRequest, RangeResponse), part: RangePartResponse) -> Next {
    let ((range, summary), RangePartResponse { header, kvs, more, count, next }) = (state, part);
    let encode = |part| RangeStreamResponse { range_response: Some(part) }.encode_to_vec();
    // All parts show the state at the revision of the first. The last one has its header.
    if summary.count == 0 {
        summary.header = header;
    }
    summary.count += count;
    if next.is_empty() {
        return Next::answer(encode(RangeResponse { kvs, more, ..std::mem::take(summary) }), true);
    }
    range.revision = if range.revision > 0 { range.revision } else { header.revision };
    range.limit -= if range.limit > 0 { count } else { 0 };
    range.key = next;
    next_part(range, vec![encode(RangeResponse { kvs, ..<_>::default() })])
}

fn next_part(range: &RangeRequest, answers: Vec<Vec<u8>>) -> Next {
    let request = RangePartRequest { range: range.clone() }.encode_to_vec();
    Next { answers, request: Some((Some("RangePart"), request)), is_end: false }
}

fn history_part(export: &mut Export, sent: &mut u64, part: HistoryPartResponse) -> Result<Next> {
    let pages = export.take(part)?;
    let blobs = pages.chunks(BLOB_BYTES).map(|blob| {
        *sent += blob.len() as u64;
        let remaining_bytes = export.length().unwrap_or_default() - *sent;
        let (blob, version) = (Bytes::copy_from_slice(blob), api::ETCD_CLUSTER_VERSION.into());
        SnapshotResponse { header: None, remaining_bytes, blob, version }.encode_to_vec()
    });
    Ok(next_history(export, blobs.collect()))
}

fn next_history(export: &Export, answers: Vec<Vec<u8>>) -> Next {
    let request = export.next().map(|request| (Some("HistoryPart"), request.encode_to_vec()));
    Next { answers, is_end: request.is_none(), request }
}

fn decode<M: Message + Default>(message: &[u8]) -> Result<M> {
    M::decode(message)
        .map_err(|error| Error::Invalid(format!("the request cannot be read: {error}")))
}
