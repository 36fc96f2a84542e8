/** A message to a member or from it; member.js lists the types. */
export type Message = { type: string } & Record<string, any>;

/** A request in the gateway's JSON, as an object or as text, or in protobuf. */
export type Request = object | string | Uint8Array;
