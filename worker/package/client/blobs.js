// A Blob or a File cannot be read within a call, and `JSON.stringify` makes `{}` of it.

export const BLOB_ADVICE =
  'To store a Blob or a File, put `await file.arrayBuffer()`, and get it with { bytes: true }';

/** @param {any} value */
export const isBlob = (value) => typeof value?.arrayBuffer === 'function';
