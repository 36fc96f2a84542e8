// What etcd refuses, by its own codes and in its own words.

/** gRPC's codes, by which etcd tells kinds of errors apart. */
export const Code = Object.freeze({
  Canceled: 1,
  Unknown: 2,
  InvalidArgument: 3,
  DeadlineExceeded: 4,
  NotFound: 5,
  AlreadyExists: 6,
  PermissionDenied: 7,
  ResourceExhausted: 8,
  FailedPrecondition: 9,
  Aborted: 10,
  OutOfRange: 11,
  Unimplemented: 12,
  Internal: 13,
  Unavailable: 14,
  DataLoss: 15,
  Unauthenticated: 16,
});

const DENIED = 'etcdserver: permission denied: ';

export class EtcdError extends Error {
  /** `unsent`: nobody has heard the request, so it may be made again, whatever it is. */
  constructor(code, message, { unsent = false, cause } = {}) {
    super(message, cause && { cause });
    this.name = 'EtcdError';
    this.code = code;
    if (this.message.startsWith(DENIED)) this.reason = this.message.slice(DENIED.length);
    Object.defineProperty(this, 'unsent', { value: unsent });
  }
}
