// What the platform's errors mean.

const OVERLOAD = /Durable Object is overloaded|is generating too much load/;
const SPENDING_LIMIT = /^Exceeded the account's spending cap/;

/**
 * Whether the platform has refused a call for the object's load or for the account's spending limit, and
 * so has not delivered it. Both can also end a call in progress: the platform then sets `overloaded` on
 * other texts, or the error comes from within the object.
 *
 * @param {any} error
 */
export function isRefusedByPlatform(error) {
  const { message, overloaded, remote, durableObjectReset } = Object(error);
  if (durableObjectReset) return false;
  return (
    (Boolean(overloaded) && OVERLOAD.test(message)) || (!remote && SPENDING_LIMIT.test(message))
  );
}

/**
 * Whether an error of `storage.sql` says that the object's class has no SQLite.
 *
 * @param {any} error
 */
export const lacksSqlite = (error) =>
  /not backed by SQLite|SQL is not enabled/.test(error?.message);
