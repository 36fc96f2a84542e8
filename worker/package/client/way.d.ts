/**
 * The transport of a client, which carries calls in etcd's JSON, and maybe in protobuf. client.js
 * describes its methods.
 */
export interface Way {
  readonly url?: string;
  /** Whether `call` also takes a path of gRPC with a message in protobuf, and answers in kind. */
  readonly takesProtobuf?: boolean;
  /** Whether the server is known to be a store. */
  readonly isStore?: boolean;
  /** Whether calls may overtake each other now; undefined if they never do. */
  readonly reorders?: boolean;
  /** Fails the call with this signal if it was never sent, and returns whether it has. */
  withdraw?(signal: AbortSignal | undefined): boolean;
  call(path: string, request: object, signal?: AbortSignal, token?: string): Promise<any>;
  stream(path: string, request: object, heard: Heard, token?: string): { end(): unknown; say?(text: string): void };
  hold(more: number): void;
  close(): Promise<void>;
}

/** A call in protobuf, with its path in gRPC. */
export interface Encoded {
  path: string;
  message: Uint8Array;
}

export interface Heard {
  hear(response: any): void;
  lost(error: Error): void;
}
