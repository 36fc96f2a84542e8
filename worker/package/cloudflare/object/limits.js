// The limits on the data of a Durable Object.

/**
 * An object's SQLite may have 10 GB, and one that is full could not even say so. On the free plan it may
 * have only 1 GB, but no API tells the plan, so the manual asks for a lower quota there.
 */
export const DATABASE_BYTES = 9e9;

/** A store takes up to three times its quota in SQLite. A defragmentation needs room for a copy. */
export const QUOTA_MAX_BYTES = 2 * 1024 ** 3;
