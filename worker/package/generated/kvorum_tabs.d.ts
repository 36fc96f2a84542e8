// The part of the module in worker/tabs that checked scripts use. The build generates its script.

export interface Tabs {
  opened(conn: number, page: string): void;
  gateOpened(conn: number, admitsConsole: boolean): void;
  frame(conn: number, bytes: Uint8Array): void;
  ticket(conn: number): Uint8Array | undefined;
  decide(conn: number, admits: boolean): void;
  closed(conn: number): void;
}

export interface Sockets {
  send(conn: number, frame: Uint8Array<ArrayBuffer>): void;
  close(conn: number, code: number, reason: string): void;
}

export interface Exports {
  Tabs: { gated(cluster: string, sockets: Sockets): Tabs };
}

/** Makes an instance of the module. */
export function instantiate(module: WebAssembly.Module): Promise<Exports>;
