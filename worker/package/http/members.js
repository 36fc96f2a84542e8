// Gives a client URL to the members that have none: clients reach them through this process. Some
// clients, such as Patroni, connect only to the URLs in the member list.

import { concat, field, fields, reader } from '../client/protobuf.js';

// The fields `MemberListResponse.members`, `Member.name` and `Member.clientURLs`.
const [MEMBERS, NAME, CLIENT_URLS] = [2, 2, 4];

/**
 * Adds a URL to each started member without one.
 *
 * @param {Uint8Array | { members?: Array<{ name?: string, clientURLs?: string[] }> }} list a
 *   `MemberListResponse`, in protobuf or in JSON
 * @param {(name: string) => string | undefined} urlOf
 */
export function withClientUrl(list, urlOf) {
  if (!(list instanceof Uint8Array)) {
    for (const member of list.members ?? []) {
      const url = member.name && urlOf(member.name);
      if (url) member.clientURLs ??= [url];
    }
    return list;
  }
  return concat(
    fields(list).map(({ number, value, whole }) => {
      if (number !== MEMBERS) return whole;
      const member = reader(value);
      const url = member.has(NAME) && !member.has(CLIENT_URLS) && urlOf(member.text(NAME));
      return url ? field(MEMBERS, [value, field(CLIENT_URLS, url)]) : whole;
    }),
  );
}
