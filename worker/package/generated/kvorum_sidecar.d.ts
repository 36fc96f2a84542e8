// The part of the module in worker/sidecar that checked scripts use. The build generates its
// script.

/** Makes an instance of the module. */
export function instantiate(module: WebAssembly.Module): Promise<{
  Sidecar: new (follow: object | undefined, archive: object | undefined, memoryBytes: number) => any;
  BackupReader: new (file: object, verify: boolean) => {
    readonly hasChecksum: boolean;
    nextPart(): Uint8Array | undefined;
  };
  Checksum: new () => { write(bytes: Uint8Array): void; finish(): Uint8Array };
  Snapshot: new () => {
    request(): Uint8Array | undefined;
    take(part: Uint8Array): void;
    restart(): boolean;
    abandon(): Uint8Array | undefined;
    protobuf(): Uint8Array | undefined;
    json(): string | undefined;
  };
}>;
