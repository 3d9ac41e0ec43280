/**
 * Preloaded into each instance manager to shift its wall clock by the milliseconds in a file. The clocks
 * of PostgreSQL and of the file system do not change.
 */
const { existsSync, readFileSync, watchFile } = require('node:fs');

const { PGSWARM_LIFE_CLOCK: file } = process.env;
const RealDate = Date;

function shiftClock() {
  if (!existsSync(file)) return;
  const byMs = Number(readFileSync(file, 'utf8'));
  const now = () => RealDate.now() + byMs;
  globalThis.Date = new Proxy(RealDate, {
    construct: (_, values) => new RealDate(...(values.length === 0 ? [now()] : values)),
    get: (_, name) => (name === 'now' ? now : RealDate[name]),
  });
}

// The watchdog inherits the options of its instance manager, but not the environment.
if (file !== undefined) {
  shiftClock();
  watchFile(file, { interval: 200, persistent: false }, shiftClock);
}
