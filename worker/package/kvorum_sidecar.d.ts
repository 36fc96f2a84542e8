/** Makes an instance of the module in worker/sidecar. The build generates the script. */
export function instantiate(module: WebAssembly.Module): Promise<{
  Sidecar: new (follow: object | undefined, archive: object | undefined, memoryBytes: number) => object;
  Snapshot: new () => {
    request(): Uint8Array | undefined;
    take(part: Uint8Array): void;
    restart(): boolean;
    protobuf(): Uint8Array | undefined;
    json(): string | undefined;
  };
}>;
