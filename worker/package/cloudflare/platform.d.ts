// The part of the Workers runtime that these scripts use, for the type checker of this repository.

declare module 'cloudflare:workers' {
  export class DurableObject<Env = Record<string, any>> {
    constructor(ctx: ObjectState, env: Env);
    protected ctx: ObjectState;
    protected env: Env;
  }
  export function waitUntil(work: Promise<unknown>): void;
}

declare module '*.wasm' {
  const module: WebAssembly.Module;
  export default module;
}

interface ObjectState {
  id: { toString(): string };
  storage: {
    sql: {
      exec(query: string, ...values: unknown[]): { toArray(): any[] };
      databaseSize: number;
    };
    transactionSync(work: () => void): void;
    sync(): Promise<void>;
    getAlarm(): Promise<number | null>;
    setAlarm(at: number): Promise<void>;
    deleteAlarm(): Promise<void>;
    deleteAll(): Promise<void>;
  };
  acceptWebSocket(socket: WebSocket): void;
  getWebSockets(): WebSocket[];
  getWebSocketAutoResponse(): { request: string } | null;
  getWebSocketAutoResponseTimestamp(socket: WebSocket): Date | null;
  setWebSocketAutoResponse(pair: object): void;
  blockConcurrencyWhile<T>(work: () => Promise<T>): Promise<T>;
  abort(reason: string): void;
}

declare const WebSocketPair: new () => { 0: WebSocket; 1: WebSocket };
declare const WebSocketRequestResponsePair: new (request: string, response: string) => object;
declare const IdentityTransformStream: new () => TransformStream<Uint8Array, Uint8Array>;

interface WebSocket {
  accept(): void;
  serializeAttachment(value: unknown): void;
  deserializeAttachment(): any;
}

interface ResponseInit {
  webSocket?: WebSocket;
}

interface Response {
  readonly webSocket?: WebSocket | null;
}
