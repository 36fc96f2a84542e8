// The types of shared.js.

export interface Answer {
  code: number;
  text: string;
}

/** A session of watches, or the observation of an election. */
export interface Stream {
  say(text: string): void;
  hold(isHeld: boolean): void;
  end(): void;
}

export class Services {
  constructor(host: object, wasm: object, snapshot: (call: any) => AsyncGenerator<string, void>);
  hear(message: object): void;
  ask(path: string, body: string, token?: string): Promise<Answer>;
  open(path: string, hear: (answer: Answer) => void, token?: string): Stream;
  fetch(request: Request): Promise<Response>;
}

export function padded(wait: (signal: AbortSignal) => Promise<Response>, signal: AbortSignal): Promise<Response>;
export function line(answer: Answer): string;
export function values(text: string): Iterable<string>;

export class SqlFiles {
  constructor(sql: object, bytes: number);
  names(): string[];
  open(name: string): {
    read(into: Uint8Array, options: { at: number }): number;
    write(bytes: Uint8Array, options: { at: number }): number;
    flush(): void;
  };
  rename(from: string, to: string): void;
  remove(name: string): void;
}

/** Writes a store's file from the parts of a history: see worker/src/restore.rs. */
export interface Restore {
  add(part: Uint8Array): void;
  finish(): bigint;
}

export class Consoles {
  static open(host: object, page: string, whenEmpty: () => void): Promise<Consoles>;
  accept(request: Request, expires?: number): Response;
  close(): void;
}

export class Host {
  constructor(wasm: object, options: object, tell: (message: any) => void);
  readonly runs: boolean;
  readonly alarmAt: number | null | undefined;
  run(disk: object): void;
  wake(): Promise<void>;
  attach(sidecar: { start(host: any): void; handle(message: Uint8Array): void; free(): void } | null): void;
  shut(): { free(): void } | null;
  close(): void;
}

export function sharedInstance<T>(instantiate: () => Promise<T>): Promise<T>;
export function openSidecar(env: object, parts: object): Promise<any>;

/** Makes an instance of the member's module. */
export function loadMember(): Promise<{
  Disk: { onFiles(files: object): { free(): void } };
  Restore: new (options: object, disk: object) => Restore;
  beginLog(options: object, disk: object, digest: bigint): void;
}>;

/** Makes an instance of the sidecar's module. */
export function loadSidecar(): Promise<any>;
