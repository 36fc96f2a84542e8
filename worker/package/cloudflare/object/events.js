// Divides long work in a Durable Object into steps, between which its calls are answered.

/**
 * Lets the calls that wait run first. In workerd only a timer does that: a `MessageChannel` and
 * `storage.sync()` do not. The clock stands still while code runs, so steps are bounded by size.
 *
 * @returns {Promise<void>}
 */
export const nextEvent = () => new Promise((resolve) => setTimeout(resolve, 0));
