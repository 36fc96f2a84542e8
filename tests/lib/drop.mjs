// Files that are dropped on a page.

import { IN_FIREFOX } from './scene.mjs';

/** Drops a file on the head of the page, as from a file manager. The browser reads it from disk. */
export async function drop({ page }, file) {
  if (IN_FIREFOX) return dropByScript(page, file);
  const cdp = await page.context().newCDPSession(page);
  const data = { items: [], files: [file], dragOperationsMask: 1 };
  for (const type of ['dragEnter', 'dragOver', 'drop']) {
    await cdp.send('Input.dispatchDragEvent', { type, x: 60, y: 25, data });
  }
}

/** Firefox's driver cannot drag from outside, so the file gets into the page through an input. */
async function dropByScript(page, file) {
  const input = await page.evaluateHandle(() =>
    document.body.appendChild(Object.assign(document.createElement('input'), { type: 'file' })),
  );
  await input.setInputFiles(file);
  await input.evaluate((input) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(input.files[0]);
    input.remove();
    for (const type of ['dragenter', 'dragover', 'drop']) {
      const event = new DragEvent(type, { dataTransfer, bubbles: true, cancelable: true });
      document.elementFromPoint(60, 25).dispatchEvent(event);
    }
  });
}
