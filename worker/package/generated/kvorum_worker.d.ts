// The part of the module in worker/src that checked scripts use. The build generates its script.

/** Writes a store's file from the parts of a history: see worker/src/restore.rs. */
export interface Restore {
  add(part: Uint8Array): void;
  restart(): void;
  revision(): number;
  skipTo(revision: number): void;
  keepAuth(replaced: Uint8Array): void;
  hasAuth(): boolean;
  finish(): bigint;
}

/** The table of repeated writes: see worker/src/repeats.rs. */
export interface RecentWrites {
  answer(now: number, write: Uint8Array): string | undefined;
  record(now: number, write: Uint8Array, code: number, text?: string): void;
}

export interface Exports {
  Disk: { onFiles(files: object): { free(): void }; inMemory(): { free(): void } };
  RecentWrites: new (hasLowMemory: boolean) => RecentWrites;
  Restore: new (options: object, disk: object) => Restore;
  Work: Record<string, number>;
  beginLog(options: object, disk: object, digest: bigint): void;
  effectOf(path: string, json: string): number;
  fingerprintOf(context: string, json: string): Uint8Array | undefined;
  refusalOf(process: number, json: string): string | undefined;
  isNew(options: object, disk: object): boolean;
  heapBytes(): number;
  /** Set by `Host` after a panic. */
  hasCrashed?: boolean;
  /** Set by `Host` during a call, and so for good if that is killed. */
  isInCall?: boolean;
}

/** Makes an instance of the module. */
export function instantiate(module: WebAssembly.Module): Promise<Exports>;
