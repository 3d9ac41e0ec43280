/** Measures the resource use of idle processes by reading /proc in each container. */
import { type Lab } from '../lab/lab';
import { pause } from '../lab/shell';

/** The first pattern that matches a command line names its program. */
const PROGRAMS = {
  operator: /^node .*main\.js operator/,
  instance: /^\S*node .*main\.js instance/,
  watchdog: /^(\S*node .*watchdog-process|bash -c missed)/,
  endpoint: /^node .*main\.js endpoint/,
  proxy: /^\S*(pgbouncer|haproxy) /,
  PostgreSQL: /^\S*postgres[: ]/,
  Patroni: /^\S*python\S* \S*patroni /,
  etcd: /^etcd /,
  Docker: /^\S*(dockerd|containerd) /,
} as const;

export type Program = keyof typeof PROGRAMS;

/** The resource use of one idle process. */
export interface Idle {
  readonly node: string;
  readonly program: Program;
  readonly residentMb: number;
  /** Shared pages are divided among the processes that use them (PSS). */
  readonly proportionalMb: number;
  /** CPU use as a percentage of one core, including that of children that have exited. */
  readonly processorPercent: number;
}

/** A container, with a function that runs a command as root or as the owner of its processes. */
export interface Host {
  readonly node: string;
  readonly run: (command: readonly string[]) => Promise<string>;
}

interface Sample extends Omit<Idle, 'processorPercent'> {
  readonly pid: number;
  readonly parent: number;
  readonly ticks: number;
}

/** Linux reports CPU time in clock ticks. */
const TICKS_PER_SECOND = 100;

/** See the manual page proc(5) for the fields of `stat`. */
const SCRIPT = String.raw`
  sub text { local $/; open(my $file, '<', shift) or return ''; <$file> }
  for my $p (glob '/proc/[0-9]*') {
    my @stat = split ' ', text("$p/stat") =~ s/.*\) //sr;
    my %kb = text("$p/smaps_rollup") =~ /^(\w+):\s+(\d+)/mg;
    print join("\t", text("$p/cmdline") =~ s/[\0\s]/ /gr, substr($p, 6), $stat[1],
      $stat[11] + $stat[12] + $stat[13] + $stat[14], $kb{Rss}, $kb{Pss}), "\n";
  }`;

export const hostsOf = (lab: Lab): Host[] =>
  lab.nodes().map((node) => ({
    node,
    run: async (command) => (await lab.exec(node, command)).stdout,
  }));

/** Measures every process for the given period. The hosts should otherwise be idle. */
export async function measureIdle(hosts: readonly Host[], seconds: number): Promise<Idle[]> {
  return (await Promise.all(hosts.map((host) => measureHost(host, seconds)))).flat();
}

async function measureHost(host: Host, seconds: number): Promise<Idle[]> {
  const before = await sample(host);
  const startedMs = performance.now();
  await pause(seconds * 1000);
  const after = await sample(host);
  const elapsedTicks = ((performance.now() - startedMs) / 1000) * TICKS_PER_SECOND;
  const running = new Set(after.map(({ pid }) => pid));
  return after.map(({ pid, parent: _, ticks, ...use }) => {
    // A parent inherits all the time of a child that exits, including that before the period.
    const earlier = before
      .filter((each) => (running.has(each.pid) ? each.pid : each.parent) === pid)
      .reduce((sum, each) => sum + each.ticks, 0);
    return { ...use, processorPercent: (100 * (ticks - earlier)) / elapsedTicks };
  });
}

async function sample({ node, run }: Host): Promise<Sample[]> {
  return (await run(['perl', '-e', SCRIPT])).split('\n').flatMap((line) => {
    const [command = '', ...numbers] = line.split('\t');
    const [pid = 0, parent = 0, ticks = 0, rss = 0, pss = 0] = numbers.map(Number);
    const program = (Object.keys(PROGRAMS) as Program[]).find((name) =>
      PROGRAMS[name].test(command),
    );
    if (program === undefined) return [];
    return {
      node,
      program,
      pid,
      parent,
      ticks,
      residentMb: rss / 1024,
      proportionalMb: pss / 1024,
    };
  });
}
