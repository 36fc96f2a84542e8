import type { Heard } from './way.js';

/** A message to a member or from it; member.js lists the types. */
export type Message = { type: string } & Record<string, any>;

/** A request in the gateway's JSON, as an object or as text, or in protobuf. */
export type Request = object | string | Uint8Array;

export interface Stream {
  say(request: Request): void;
  pause(isHeld: boolean): void;
  end(): void;
}

export class Cluster {
  constructor(
    platform: { hold(): () => void },
    members: Array<{ post(message: Message): void; onmessage?(message: Message): void }>,
  );
  call(path: string, request: Request, signal?: AbortSignal, token?: string): Promise<any>;
  stream(path: string, request: Request | undefined, heard: Heard, token?: string): Stream;
  disconnect(): void;
}
