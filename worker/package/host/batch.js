// Messages to another thread go in batches, one for each event: a `postMessage` takes more time than
// a put.

/** A function that takes one message at a time; `send` gets them as lists. */
export function batched(send) {
  let batch = [];
  return (message) => {
    batch.push(message);
    if (batch.length > 1) return;
    queueMicrotask(() => {
      const full = batch;
      batch = [];
      send(full);
    });
  };
}

/** The ports in a batch, to be transferred with it. */
export const ports = (messages) => messages.flatMap((message) => message.ports ?? []);
