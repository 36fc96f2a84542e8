/** Makes an instance of the module in worker. The build generates the script. */
export function instantiate(module: WebAssembly.Module): Promise<{
  Disk: { onFiles(files: object): { free(): void } };
}>;
