//! Runs a member with files in OPFS, in a browser's Worker.

use api::Bytes;
use api::Message;
use api::kv::{PutRequest, RangeRequest};
use api::session::{Answer, Call, ClientMessage, Request, Response, ServerMessage};
use js_sys::{Array, Object, Promise, Reflect, Uint8Array};
use kvorum_worker::{Disk, Host, Member, Options, Work};
use storage::{Directory, FIRST_FILE, File, Log, LogOptions};
use wal::{Batch, Record};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::wasm_bindgen_test;
use web_sys::{
    FileSystemDirectoryHandle, FileSystemGetDirectoryOptions, FileSystemRemoveOptions,
    WorkerGlobalScope,
};

// The test runner serves this crate's directory. A `module` would be copied without its imports.
#[wasm_bindgen(raw_module = "/package/browser/opfs.js")]
extern "C" {
    /// The class in `opfs.js`.
    #[derive(Clone)]
    type OpfsFiles;

    #[wasm_bindgen(static_method_of = OpfsFiles, catch)]
    async fn open(directory: &FileSystemDirectoryHandle) -> Result<JsValue, JsValue>;

    #[wasm_bindgen(method)]
    fn close(this: &OpfsFiles);
}

/// Opens an empty directory with this name.
async fn open_empty(name: &str) -> OpfsFiles {
    let options = FileSystemRemoveOptions::new();
    options.set_recursive(true);
    // Ignore the error: on the first run there is no directory to remove.
    let _ = JsFuture::from(root().await.remove_entry_with_options(name, &options)).await;
    open_directory(name).await
}

/// Opens a directory, and creates it if it is missing.
async fn open_directory(name: &str) -> OpfsFiles {
    let options = FileSystemGetDirectoryOptions::new();
    options.set_create(true);
    let directory = root().await.get_directory_handle_with_options(name, &options);
    let directory: FileSystemDirectoryHandle = wait(JsFuture::from(directory)).await;
    let files = OpfsFiles::open(&directory).await;
    files.expect("open the directory").unchecked_into()
}

fn disk(files: &OpfsFiles) -> Disk {
    Disk::on_files(files.clone().unchecked_into())
}

async fn root() -> FileSystemDirectoryHandle {
    let global: WorkerGlobalScope = js_sys::global().unchecked_into();
    wait(JsFuture::from(global.navigator().storage().get_directory())).await
}

async fn wait<T: JsCast>(future: JsFuture) -> T {
    future.await.expect("access OPFS").unchecked_into()
}

async fn pause() {
    let pause = Promise::new(&mut |resolve, _| {
        let global: WorkerGlobalScope = js_sys::global().unchecked_into();
        let set = global.set_timeout_with_callback_and_timeout_and_arguments_0(&resolve, 5);
        set.expect("a Worker has timers");
    });
    let _ = JsFuture::from(pause).await;
}

#[wasm_bindgen_test]
async fn a_log_is_recovered() {
    let files = open_empty("log-test").await;
    let (mut log, recovered) = Log::open(disk(&files), LogOptions::new(7, 1024)).expect("open log");
    assert_eq!(recovered.entries, []);
    let payload = vec![9; 300_000];
    for index in 1..=5 {
        let record = Record::Append { index, payload: payload.clone().into() };
        let batch = Batch { number: recovered.next + index - 1, records: vec![record] };
        log.append(&batch).expect("append a batch");
    }
    assert_eq!(log.sync().expect("sync the log"), recovered.next + 4);
    drop(log);
    files.close();

    let files = open_directory("log-test").await;
    let (_, recovered) = Log::open(disk(&files), LogOptions::new(8, 1024)).expect("reopen log");
    assert_eq!(recovered.entries.len(), 5);
    assert!(recovered.entries.iter().all(|(_, entry)| entry.as_ref() == payload));
    files.close();
}

#[wasm_bindgen_test]
async fn a_file_reports_its_length() {
    let files = open_empty("file-test").await;
    let file = disk(&files).open(FIRST_FILE).expect("open the file").expect("already open");
    file.write_at(10, b"abc").expect("write the file");
    assert_eq!(file.len(), Ok(13));
    file.set_len(100).expect("extend the file");
    let mut bytes = [1; 20];
    assert_eq!(file.read_at(5, &mut bytes), Ok(20));
    assert_eq!(&bytes[..8], b"\0\0\0\0\0abc");
    assert_eq!(file.read_at(100, &mut bytes), Ok(0));
    files.close();
    assert!(file.sync().is_err(), "a closed handle cannot sync");
}

#[wasm_bindgen_test]
async fn a_file_can_be_opened_again_at_once() {
    let files = open_empty("again-test").await;
    let open = || disk(&files).open(FIRST_FILE).expect("open the file").expect("already open");
    open().write_at(0, b"abc").expect("write the file");
    assert_eq!(open().len(), Ok(3));
    files.close();
}

#[wasm_bindgen_test]
async fn files_open_asynchronously_and_are_removed_after_closing() {
    let files = open_empty("names-test").await;
    let disk = disk(&files);
    let file = loop {
        match disk.open("store-00000001").expect("open the file") {
            Some(file) => break file,
            None => pause().await,
        }
    };
    file.write_at(0, b"abc").expect("write the file");
    let mut names = disk.names().expect("list the files");
    names.sort();
    assert_eq!(names, [FIRST_FILE, "store-00000001"]);
    disk.remove("store-00000001").expect("remove the file");
    let mut bytes = [0; 3];
    assert_eq!(file.read_at(0, &mut bytes), Ok(3), "a removed file is readable while open");
    drop(file);
    assert_eq!(disk.names().expect("list the files"), [FIRST_FILE]);
    // A file that is recreated at once under the same name must be empty.
    let file = loop {
        match disk.open("store-00000001").expect("open the file") {
            Some(file) => break file,
            None => pause().await,
        }
    };
    assert_eq!(file.len(), Ok(0));
    files.close();
}

/// A host that records the calls of its member.
struct RecordingHost {
    host: Host,
    replies: Array,
    halted: Array,
}

fn host() -> RecordingHost {
    let host = Object::new();
    let record = |name: &str, body: &str| {
        let list = Array::new();
        let function = js_sys::Function::new_with_args("list", body);
        let bound = function.call1(&JsValue::NULL, &list).expect("the body is a function");
        Reflect::set(&host, &name.into(), &bound).expect("set the callback");
        list
    };
    for name in ["send", "report", "formed", "wantSync", "wantWork", "left"] {
        record(name, "return (value) => list.push(value)");
    }
    let replies = record("reply", "return (session, body) => list.push(body)");
    let halted = record("halted", "return (reason) => list.push(reason)");
    RecordingHost { host: host.unchecked_into(), replies, halted }
}

fn options(member: &str) -> Options {
    let text = format!(r#"{{"cluster":"default","member":"{member}","members":["1"]}}"#);
    js_sys::JSON::parse(&text).expect("valid JSON").unchecked_into()
}

fn send_request(member: &mut Member, now: f64, id: u64, request: Request) {
    member.client(now, 1.0, &ClientMessage::Request(Call::new(id, request)).encode_to_vec());
    member.turn(now);
}

/// Syncs like a host after a write. Returns true if there is too little space.
fn sync(member: &mut Member, now: f64) -> bool {
    let waits = member.sync(now);
    member.turn(now);
    waits
}

fn answer(recorder: &RecordingHost, at: u32) -> Response {
    let body = Uint8Array::new(&recorder.replies.get(at)).to_vec();
    match ServerMessage::decode(&*body) {
        Ok(ServerMessage::Response(Answer { result: Ok(response), .. })) => response,
        other => panic!("no answer: {other:?}; halted: {:?}", recorder.halted.to_vec()),
    }
}

/// Starts a member, which forms a cluster of its own and leads it.
fn start(disk: &Disk) -> (Member, RecordingHost, f64) {
    let recorder = host();
    let mut member = Member::new(&options("1"), disk, recorder.host.clone().unchecked_into(), 0.0)
        .expect("start the member");
    let mut now = 0.0;
    for _ in 0..60 {
        now += 50.0;
        sync(&mut member, now);
        member.tick(now);
        member.turn(now);
    }
    (member, recorder, now)
}

#[wasm_bindgen_test]
async fn a_member_keeps_what_it_acknowledged() {
    let files = open_empty("member-test").await;
    let (mut member, recorder, now) = start(&disk(&files));
    let put = PutRequest { key: "key1".into(), value: "value1".into(), ..PutRequest::default() };
    send_request(&mut member, now, 1, Request::Put(put));
    assert_eq!(recorder.replies.length(), 0, "nothing is acknowledged before it is synced");
    assert!(!sync(&mut member, now), "the disk is not full");
    assert!(matches!(answer(&recorder, 0), Response::Put(put) if put.header.revision == 2));
    drop(member);
    files.close();

    let files = open_directory("member-test").await;
    let (mut member, recorder, now) = start(&disk(&files));
    let get = RangeRequest { key: "key1".into(), ..RangeRequest::default() };
    send_request(&mut member, now, 1, Request::Range(get));
    sync(&mut member, now);
    let Response::Range(range) = answer(&recorder, 0) else { panic!("not a range") };
    assert_eq!(range.kvs[0].value.as_ref(), b"value1");
    assert_eq!(range.header.revision, 2);
    drop(member);
    files.close();
}

#[wasm_bindgen_test]
async fn flushed_data_is_recovered() {
    let files = open_empty("store-test").await;
    let (mut member, recorder, mut now) = start(&disk(&files));
    // Write more than the member keeps in memory, so that it flushes to a store file.
    let value = Bytes::from(vec![7; 60_000]);
    for id in 1..=30 {
        let (key, value) = (format!("key{id:02}").into(), value.clone());
        send_request(
            &mut member,
            now,
            id,
            Request::Put(PutRequest { key, value, ..<_>::default() }),
        );
        sync(&mut member, now);
    }
    assert_eq!(recorder.replies.length(), 30);
    let mut flushed = false;
    for _ in 0..2000 {
        now += 1.0;
        match member.work(now) {
            Work::More => flushed = true,
            Work::Waiting => pause().await,
            Work::Done if flushed => break,
            Work::Done => {}
        }
        sync(&mut member, now);
    }
    let names = disk(&files).names().expect("list the files");
    assert!(flushed && names.contains(&"store-00000001".to_owned()), "{names:?}");
    drop(member);
    files.close();

    let files = open_directory("store-test").await;
    let (mut member, recorder, now) = start(&disk(&files));
    let (key, range_end) = ("key".into(), "kez".into());
    let get = RangeRequest { key, range_end, ..RangeRequest::default() };
    send_request(&mut member, now, 1, Request::Range(get));
    sync(&mut member, now);
    let Response::Range(range) = answer(&recorder, 0) else { panic!("not a range") };
    assert_eq!((range.count, range.header.revision), (30, 31));
    assert!(range.kvs.iter().all(|kv| kv.value == value));
    drop(member);
    files.close();
}

#[wasm_bindgen_test]
fn an_invalid_start_is_refused_with_a_reason() {
    let disk = Disk::in_memory();
    let refused = Member::new(&options("4"), &disk, host().host, 0.0);
    let text = format!("{:?}", JsValue::from(refused.err().expect("member 4 is refused")));
    assert!(text.contains("is not one of the initial members"), "{text}");
    let empty = Object::new().unchecked_into();
    let refused = Member::new(&empty, &disk, host().host, 0.0);
    let text = format!("{:?}", JsValue::from(refused.err().expect("empty options are refused")));
    assert!(text.contains("have no cluster"), "{text}");
}
