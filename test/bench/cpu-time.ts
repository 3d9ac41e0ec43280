/** Samples the CPU time of all local processes from /proc at short intervals. */
import { readdirSync, readFileSync } from 'node:fs';

interface Step {
  readonly atMs: number;
  readonly used: ReadonlyMap<string, number>;
}

const EVERY_MS = 100;
/** Linux reports CPU time in hundredths of a second. */
const TICK_MS = 10;

export class CpuTimeSampler {
  readonly #names = new Map<string, string>();
  readonly #steps: Step[] = [];
  readonly #timer: NodeJS.Timeout;
  #last: ReadonlyMap<string, number>;

  constructor() {
    this.#last = ticks();
    this.#timer = setInterval(() => this.#look(), EVERY_MS);
  }

  end(): void {
    clearInterval(this.#timer);
  }

  /**
   * Returns the CPU time per program between two wall-clock times. Processes that start and exit
   * between two samples are missed.
   */
  between(fromMs: number, toMs: number): ReadonlyMap<string, number> {
    const sum = new Map<string, number>();
    for (const { atMs, used } of this.#steps) {
      if (atMs <= fromMs + EVERY_MS / 2 || atMs > toMs + EVERY_MS / 2) continue;
      for (const [name, ms] of used) sum.set(name, (sum.get(name) ?? 0) + ms);
    }
    return sum;
  }

  #look(): void {
    const now = ticks();
    const used = new Map<string, number>();
    for (const [pid, count] of now) {
      const ms = (count - (this.#last.get(pid) ?? 0)) * TICK_MS;
      if (ms === 0) continue;
      const name = this.#nameOf(pid);
      used.set(name, (used.get(name) ?? 0) + ms);
    }
    this.#steps.push({ atMs: Date.now(), used });
    this.#last = now;
  }

  #nameOf(pid: string): string {
    const known = this.#names.get(pid);
    if (known !== undefined) return known;
    const name = describe(pid);
    this.#names.set(pid, name);
    return name;
  }
}

const ALL = 'all';

/** Returns the CPU ticks by process ID. The key `all` holds the total for the machine. */
function ticks(): ReadonlyMap<string, number> {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  const each = pids.flatMap((pid): [string, number][] => {
    const text = read(`/proc/${pid}/stat`);
    // The name is in parentheses and may contain spaces (manual page proc(5)).
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    return text === '' ? [] : [[pid, Number(fields[11]) + Number(fields[12])]];
  });
  const [, ...counts] = read('/proc/stat').split('\n', 1)[0]!.split(/\s+/).map(Number);
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0] = counts;
  return new Map([...each, [ALL, user + nice + system + irq + softirq]]);
}

function describe(pid: string): string {
  if (pid === ALL) return 'the whole machine';
  const words = read(`/proc/${pid}/cmdline`).split('\0');
  const main = words.findIndex((word) => word.endsWith('/main.js'));
  if (main === -1) return read(`/proc/${pid}/comm`).trim();
  const server = /PGSWARM_SERVER=([^\0]*)/.exec(read(`/proc/${pid}/environ`))?.[1] ?? '';
  return `pgswarm ${words[main + 1] ?? ''} ${server}`.trim();
}

function read(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // The process has exited.
    return '';
  }
}
