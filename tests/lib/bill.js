// Runs in a Worker, and counts what Cloudflare bills a cluster for. `globalThis.count` takes the counts.

const none = () => ({ sockets: 0, received: 0, sent: 0, alarms: 0, rows: 0 });
let counts = none();

const { accept, send } = WebSocket.prototype;
WebSocket.prototype.accept = function () {
  counts.sockets += 1;
  this.addEventListener('message', () => (counts.received += 1));
  accept.call(this);
};
WebSocket.prototype.send = function (data) {
  counts.sent += 1;
  send.call(this, data);
};

/** The classes of an object's storage have no global names, so the first object shows them. */
globalThis.countStorage = ({ storage }) => {
  globalThis.countStorage = undefined;
  const [ofStorage, ofSql] = [storage, storage.sql].map(Object.getPrototypeOf);
  const { setAlarm } = ofStorage;
  ofStorage.setAlarm = function (...args) {
    counts.alarms += 1;
    counts.rows += 1;
    return setAlarm.apply(this, args);
  };
  const { exec } = ofSql;
  ofSql.exec = function (...args) {
    const cursor = exec.apply(this, args);
    counts.rows += cursor.rowsWritten;
    return cursor;
  };
};

globalThis.count = () => {
  const taken = counts;
  counts = none();
  return taken;
};
