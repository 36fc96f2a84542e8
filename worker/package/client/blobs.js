// Recognizes a Blob or a File, which cannot be a value: it can only be read asynchronously, and
// `JSON.stringify` turns it into `{}`.

export const BLOB_ADVICE =
  'To store a Blob or a File, put `await file.arrayBuffer()`, and get it with { bytes: true }';

/** @param {any} value */
export const isBlob = (value) => typeof value?.arrayBuffer === 'function';
