// Runs in a Worker, and puts its clock ahead of the real one: at first by the variable `AHEAD_MS`.

import { env as variables } from 'cloudflare:workers';

const realNow = Date.now;
/** The real times of the jumps, each with the lead from then on. */
const leads = [{ from: 0, ms: variables.AHEAD_MS ?? 0 }];
const leadAt = (real) => leads.findLast(({ from }) => from <= real).ms;
Date.now = () => realNow() + leads.at(-1).ms;

/** Extends a class of objects, so that their alarms and pings follow the clock. */
export const ahead = (Base) =>
  class extends Base {
    #real;

    constructor(ctx, env) {
      const { storage } = ctx;
      const real = { get: storage.getAlarm.bind(storage), set: storage.setAlarm.bind(storage) };
      storage.getAlarm = async () => (await real.get()) && (await real.get()) + leads.at(-1).ms;
      storage.setAlarm = (at) => real.set(Math.max(at - leads.at(-1).ms, realNow()));
      const pingedAt = ctx.getWebSocketAutoResponseTimestamp.bind(ctx);
      ctx.getWebSocketAutoResponseTimestamp = (socket) => {
        const at = pingedAt(socket)?.getTime();
        return at ? new Date(at + leadAt(at)) : null;
      };
      super(ctx, env);
      this.#real = real;
    }

    /** Brings the alarm nearer by the time that the clock has jumped. */
    async shiftAlarm(ms) {
      const at = await this.#real.get();
      if (at) await this.#real.set(Math.max(at - ms, realNow()));
    }

    alarmAt() {
      return this.ctx.storage.getAlarm();
    }
  };

export async function jump(env, names, ms) {
  leads.push({ from: realNow(), ms: leads.at(-1).ms + ms });
  // An object may die at any time.
  const shift = (name) => env.STORES.getByName(name).shiftAlarm(ms);
  for (const name of names) await shift(name).catch(() => shift(name));
}
