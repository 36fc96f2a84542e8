//! The page's files, embedded in the binary, as a file system for `ServeDir`.
//!
//! The build script embeds the files, compressed with brotli if that makes them smaller. Clients
//! that do not accept brotli get them decompressed.

use std::future::{Ready, ready};
use std::io::{self, Cursor, Read as _, SeekFrom};
use std::path::{Component, Path, PathBuf};
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncSeek, ReadBuf};
use tower_http::services::fs::{Backend, File, Metadata};

/// Each file has its name, its decompressed size if it is compressed, and its bytes.
type Table = [(&'static str, Option<u64>, &'static [u8])];

/// The page's files; none in a program that was built without them.
static FILES: &Table = include!(concat!(env!("OUT_DIR"), "/site.rs"));

const BROTLI_SUFFIX: &str = ".br";

const BUFFER_BYTES: usize = 4096;

pub(crate) fn has_page() -> bool {
    !FILES.is_empty()
}

struct EmbeddedFile {
    bytes: &'static [u8],
    /// The decompressed size, if the file must be decompressed.
    decompressed_size: Option<u64>,
}

/// Looks up a file. A compressed file is also found under its name with `.br`, and is then served
/// without decompression.
fn find(files: &Table, path: &Path) -> Option<EmbeddedFile> {
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let path: PathBuf = parts.collect();
    let name = path.to_str()?;
    let entry = |name: &str| files.iter().find(|(file, ..)| *file == name);
    if let Some((_, decompressed_size, bytes)) = entry(name) {
        return Some(EmbeddedFile { bytes, decompressed_size: *decompressed_size });
    }
    let (_, size, bytes) = entry(name.strip_suffix(BROTLI_SUFFIX)?)?;
    size.map(|_| EmbeddedFile { bytes, decompressed_size: None })
}

/// The bytes of one of the page's files, decompressed.
pub(crate) fn read(path: &Path) -> io::Result<Bytes> {
    decompress(find(FILES, path))
}

fn decompress(file: Option<EmbeddedFile>) -> io::Result<Bytes> {
    let EmbeddedFile { bytes, decompressed_size } = file.ok_or(io::ErrorKind::NotFound)?;
    let Some(size) = decompressed_size else { return Ok(Bytes::from_static(bytes)) };
    let mut file = Vec::with_capacity(usize::try_from(size).unwrap_or_default());
    brotli_decompressor::Decompressor::new(bytes, BUFFER_BYTES).read_to_end(&mut file)?;
    Ok(file.into())
}

/// The modification time of all files. It is derived from the build id, so that an upgrade
/// invalidates the files that browsers have cached.
static MODIFIED: LazyLock<SystemTime> = LazyLock::new(|| {
    let bytes = read(Path::new("build.json")).unwrap_or_default();
    let file: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let build = file["build"].as_str().unwrap_or_default();
    let number = u64::from_str_radix(build, 16).unwrap_or_default();
    // The nanoseconds, which are part of the ETag, differ between builds. The seconds are an
    // arbitrary time in the past.
    SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, (number % 1_000_000_000) as u32)
});

/// A file system with the files of a table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Files(&'static Table);

impl Files {
    pub(crate) fn page_files() -> Self {
        Self(FILES)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct FileMetadata {
    size: u64,
    is_dir: bool,
}

#[derive(Debug)]
pub(crate) struct OpenFile(Cursor<Bytes>);

impl Backend for Files {
    type File = OpenFile;
    type Metadata = FileMetadata;
    type OpenFuture = Ready<io::Result<OpenFile>>;
    type MetadataFuture = Ready<io::Result<FileMetadata>>;

    fn open(&self, path: PathBuf) -> Self::OpenFuture {
        ready(decompress(find(self.0, &path)).map(|bytes| OpenFile(Cursor::new(bytes))))
    }

    fn metadata(&self, path: PathBuf) -> Self::MetadataFuture {
        let result = match find(self.0, &path) {
            Some(EmbeddedFile { bytes, decompressed_size }) => Ok(FileMetadata {
                size: decompressed_size.unwrap_or(bytes.len() as u64),
                is_dir: false,
            }),
            None if is_dir(self.0, &path) => Ok(FileMetadata { size: 0, is_dir: true }),
            None => Err(io::ErrorKind::NotFound.into()),
        };
        ready(result)
    }
}

fn is_dir(files: &Table, path: &Path) -> bool {
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let dir: PathBuf = parts.collect();
    files.iter().any(|(name, ..)| Path::new(name).parent().is_some_and(|p| p.starts_with(&dir)))
}

impl Metadata for FileMetadata {
    fn is_dir(&self) -> bool {
        self.is_dir
    }

    fn modified(&self) -> io::Result<SystemTime> {
        Ok(*MODIFIED)
    }

    fn len(&self) -> u64 {
        self.size
    }
}

impl File for OpenFile {
    type Metadata = FileMetadata;
    type MetadataFuture<'a> = Ready<io::Result<FileMetadata>>;

    fn metadata(&self) -> Self::MetadataFuture<'_> {
        ready(Ok(FileMetadata { size: self.0.get_ref().len() as u64, is_dir: false }))
    }
}

impl AsyncRead for OpenFile {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncSeek for OpenFile {
    fn start_seek(mut self: Pin<&mut Self>, position: SeekFrom) -> io::Result<()> {
        Pin::new(&mut self.0).start_seek(position)
    }

    fn poll_complete(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<u64>> {
        Pin::new(&mut self.0).poll_complete(context)
    }
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use http::{Request, Response, StatusCode};
    use tower::ServiceExt as _;
    use tower_http::services::ServeDir;

    use super::*;

    static SITE: &Table =
        &[("index.html", Some(5), b"\x0b\x02\x80hello\x03"), ("assets/a.png", None, b"as it is")];

    async fn get(path: &str, encoding: &str) -> (Response<()>, Vec<u8>) {
        let request = Request::get(path).header("accept-encoding", encoding).body(Body::empty());
        let files = ServeDir::with_backend("", Files(SITE)).precompressed_br();
        let response = files.oneshot(request.expect("a request")).await.expect("a response");
        let (head, body) = response.into_parts();
        let body = to_bytes(Body::new(body), 1000).await.expect("a body");
        (Response::from_parts(head, ()), body.to_vec())
    }

    #[tokio::test]
    async fn a_file_is_sent_compressed_or_decompressed() {
        let (head, body) = get("/", "br").await;
        assert_eq!(head.headers()["content-encoding"], "br");
        assert_eq!(body, SITE[0].2);
        let (head, body) = get("/", "identity").await;
        assert_eq!((head.status(), &*body), (StatusCode::OK, &b"hello"[..]));
        assert_eq!(head.headers()["content-type"], "text/html");
        assert_eq!(get("/assets/a.png", "br").await.1, b"as it is");
        for missing in ["/assets/b.png", "/index.htm", "/a.png"] {
            assert_eq!(get(missing, "br").await.0.status(), StatusCode::NOT_FOUND, "{missing}");
        }
    }
}
