/**
 * The transport of a client, which carries calls in etcd's JSON. client.js describes its methods.
 */
export interface Way {
  readonly url?: string;
  call(path: string, request: object, signal?: AbortSignal, token?: string): Promise<any>;
  stream(path: string, request: object, heard: Heard, token?: string): { end(): unknown };
  hold(more: number): void;
  close(): Promise<void>;
}

export interface Heard {
  hear(response: any): void;
  lost(error: Error): void;
}
