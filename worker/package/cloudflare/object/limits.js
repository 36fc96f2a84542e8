// The limits on the data of a Durable Object.

/** An object's SQLite may have 10 GB, and one that is full could not even say so. */
export const DATABASE_BYTES = 9e9;

/** A member's file may be three times as large as its data, and is rewritten beside itself. */
export const QUOTA_MAX_BYTES = 2 * 1024 ** 3;
