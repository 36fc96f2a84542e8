// Constants of the Rust sources. `cargo xtask fix` writes this file: do not edit it.

// crates/member/api/src/lib.rs
export const ETCD_VERSION = '3.7.3';
export const ETCD_CLUSTER_VERSION = '3.7.0';

// crates/member/api/src/limits.rs
export const BATCHED_RENEWALS = 2048;
export const LINK_QUEUE_BYTES = 128 * 1024 * 1024;
export const LINK_REST_MS = 14_000;
export const TXN_DEPTH = 32;
export const VOTERS = 9;
export const WATCHES_PER_SESSION = 10_000;
export const WATCH_QUEUE_BYTES = 4 * 1024 * 1024;

// crates/member/api/src/frame.rs
export const CloseCode = {
  Malformed: 4001,
  TooLarge: 4002,
  Foreign: 4003,
  NameTaken: 4004,
  Reload: 4005,
  Replaced: 4006,
  Rebound: 4007,
  Slow: 4008,
  Full: 4009,
  Unsaved: 4010,
  Uninvited: 4011,
};

// crates/member/api/src/maintenance.rs
export const AlarmAction = {
  Get: 0,
  Activate: 1,
  Deactivate: 2,
};
export const AlarmType = {
  None: 0,
  NoSpace: 1,
  Corrupt: 2,
};

// crates/member/api/src/session.rs
export const CallNumber = {
  Range: 1,
  Put: 2,
  DeleteRange: 3,
  Txn: 4,
  Compact: 5,
  MemberList: 6,
  Status: 7,
  Alarm: 8,
  HashKv: 9,
  Defragment: 10,
  MoveLeader: 11,
  RangePart: 12,
  HistoryPart: 13,
  AskMember: 14,
  LeaseGrant: 20,
  LeaseRevoke: 21,
  LeaseKeepAlive: 22,
  LeaseTimeToLive: 23,
  LeaseLeases: 24,
  AuthEnable: 30,
  AuthDisable: 31,
  AuthStatus: 32,
  Authenticate: 33,
  UserAdd: 34,
  UserGet: 35,
  UserList: 36,
  UserDelete: 37,
  UserChangePassword: 38,
  UserGrantRole: 39,
  UserRevokeRole: 40,
  RoleAdd: 41,
  RoleGet: 42,
  RoleList: 43,
  RoleDelete: 44,
  RoleGrantPermission: 45,
  RoleRevokePermission: 46,
  MemberAdd: 50,
  MemberRemove: 51,
  MemberUpdate: 52,
  MemberPromote: 53,
  Follow: 60,
  Finish: 61,
  ArchiveRange: 62,
  Verify: 63,
};

// crates/member/api/src/sidecar.rs
export const FromSidecar = {
  SidecarTasks: 1,
  Call: 2,
  Pass: 3,
  Reply: 4,
  Archived: 5,
  Status: 6,
};

// crates/member/node/src/running/quota.rs
export const RESERVE_SESSION = 1_000_000_000_000_000;

// crates/etcd/callers/src/effect.rs
export const Effect = {
  Read: 0,
  Renewal: 1,
  Maintenance: 2,
  Change: 3,
  Deletion: 4,
  Put: 5,
};

// crates/etcd/gateway/src/lib.rs
/** @param {number} code */
export function httpStatus(code) {
  if ([0].includes(code)) return 200;
  if ([1].includes(code)) return 499;
  if ([3, 9, 11].includes(code)) return 400;
  if ([4].includes(code)) return 504;
  if ([5].includes(code)) return 404;
  if ([6, 10].includes(code)) return 409;
  if ([7].includes(code)) return 403;
  if ([8].includes(code)) return 429;
  if ([12].includes(code)) return 501;
  if ([14].includes(code)) return 503;
  if ([16].includes(code)) return 401;
  return 500;
}

// crates/kvorum/src/transport/bundle.rs
export const BUNDLE_BYTES = 64 * 1024;
export const BUNDLE_LENGTH_BYTES = 4;
export const BUNDLE_MARK = 0;

// crates/kvorum/src/transport/rest.rs
export const REST_OFFER = 'rest';

// crates/member/profiles/src/lib.rs
export const HISTORY_MS = 24 * 60 * 60 * 1000;
export const HISTORY_REVISIONS = 10_000;
export const HISTORY_BYTES = 1024 * 1024;
export const WATCHED_BYTES = 64 * 1024 * 1024;

// crates/member/storage/src/log.rs
export const FIRST_FILE = 'log-00000001';

// crates/member/storage/src/restore.rs
export const RESTORED_FILE = 'store-00000001';

// web/src/browser/socket.rs
export const ATTEMPT_MAX_MS = 12_000;
export const ATTEMPT_MIN_MS = 5000;
export const CHECK_MS = 1000;
export const KEEPALIVE_MS = 2000;
export const LARGE_BYTES = 16 * 1024;
export const SILENT_CHECKS = 10;
export const UNREAD_MS = 500;

// web/src/browser/storage.rs
export const MEMBERS_DIR = 'kvorum';
export const RESTORES_DIR = 'kvorum-restore';
