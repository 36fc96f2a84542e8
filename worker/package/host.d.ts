import type { Message } from './cluster.js';

/** The part of worker/host.js that the members of tests use. The build copies the script. */
export class Host {
  constructor(wasm: object, options: object, tell: (message: Message) => void);
  run(disk: object): void;
  addPeer(port: object, name: string): void;
  client(session: number, body: Uint8Array): void;
  /** When a member that sleeps has to run next; `null` for never. */
  alarmAt: number | null | undefined;
  wake(): Promise<void>;
  freeze(): void;
  thaw(): void;
  shut(): { free(): void } | null;
  close(): void;
}
