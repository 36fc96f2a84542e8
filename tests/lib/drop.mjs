// Files that are dropped on a page.

/** Drops a file on the head of the page, as from a file manager. The browser reads it from disk. */
export async function drop({ page }, file) {
  const cdp = await page.context().newCDPSession(page);
  const data = { items: [], files: [file], dragOperationsMask: 1 };
  for (const type of ['dragEnter', 'dragOver', 'drop']) {
    await cdp.send('Input.dispatchDragEvent', { type, x: 60, y: 25, data });
  }
}
