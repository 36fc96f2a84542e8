// Opens or closes the member's directory in its argument for each line of input, and prints the result.

import { createInterface } from 'node:readline';

import { NodeFiles } from '../../../worker/package/node/files.mjs';

let files;
for await (const line of createInterface({ input: process.stdin })) {
  try {
    if (line === 'open') files = await NodeFiles.open(process.argv[2]);
    else files?.close();
    console.log(line);
  } catch (error) {
    console.log(error.message);
  }
}
