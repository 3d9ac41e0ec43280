/** `npm run lab -- …`: the lab's command-line interface. */
import { Command, Option } from 'commander';
import Table from 'cli-table3';
import { LabDisks } from './disks';
import { showDocker } from './docker';
import { ensureDaemon } from './host-docker';
import { hasImage } from './base-image';
import { buildProductImage, productImage } from './images';
import { runInImage } from './in-image';
import { Lab, type NodeStatus, type UpOptions, type OverlayCut } from './lab';
import { note, seconds } from './progress';
import { LabError } from './shell';
import { buildVersionImage } from './version-images';

interface Named {
  readonly name: string;
}

const program = new Command('lab')
  .description('Runs a real Docker Swarm on this machine and injects faults into it.')
  .enablePositionalOptions();

function command(usage: string, description: string): Command {
  return program
    .command(usage)
    .description(description)
    .addOption(new Option('--name <lab>', 'lab name').default('lab').env('PGSWARM_LAB'));
}

async function existing(options: Named): Promise<Lab> {
  const lab = await Lab.find(options.name);
  if (lab === null || lab.nodes().length === 0) {
    throw new LabError(
      `Lab "${options.name}" is not running. Run \`npm run lab -- up --name ${options.name}\`.`,
    );
  }
  return lab;
}

command('up', 'create or start the lab, and load the product image into its nodes')
  .option('--nodes <count>', 'number of nodes, all of which are managers (default: 3)', Number)
  .option('--program <folder>', 'put this compiled program into the image instead of src')
  .addOption(
    new Option('--image <how>', 'the product image')
      .choices(['build', 'existing', 'none'])
      .default('build'),
  )
  .action(async (options: Named & UpOptions) => {
    const startedMs = performance.now();
    const lab = await Lab.open(options.name);
    await lab.up(options);
    print(await lab.status());
    note(`the lab ${lab.name} is up after ${seconds(performance.now() - startedMs)}`);
    note(`eval "$(npm run --silent lab -- env --name ${lab.name})" sets DOCKER_HOST`);
  });

command('down', 'remove the lab with its data').action(async (options: Named) => {
  const lab = await Lab.find(options.name);
  if (lab === null) {
    await new LabDisks({ host: null }, options.name).release();
    note('no nodes to remove: no Docker daemon is running');
  } else await lab.down();
});

command('status', 'show the status of each node').action(async (options: Named) => {
  const lab = await existing(options);
  print(await lab.status());
  for (const { node, volume } of await lab.disks.list()) {
    process.stdout.write(`disk on ${node}: ${volume}\n`);
  }
});

command('env', 'print the DOCKER_HOST of a reachable manager').action(async (options: Named) => {
  const host = await (await existing(options)).manager();
  if (host === null) throw new LabError(`Could not reach any manager of lab ${options.name}.`);
  process.stdout.write(`export DOCKER_HOST=${host}\n`);
});

command('load', 'rebuild the product image and load it into the running nodes')
  .option('--program <folder>', 'put this compiled program into the image instead of src')
  .action(async (options: Named & { program?: string }) => {
    const lab = await existing(options);
    const changed = await lab.load(await buildProductImage(lab.hostDocker, options));
    note(
      changed.length === 0
        ? 'all nodes already have the image'
        : `loaded into ${changed.join(', ')}`,
    );
  });

program
  .command('image')
  .description('build the product image')
  .option('--program <folder>', 'put this compiled program into the image instead of src')
  .option('--postgres <version>', 'derive an image with PostgreSQL 15 or 18 from it', Number)
  .action(async ({ postgres, ...options }: { program?: string; postgres?: number }) => {
    const daemon = await ensureDaemon();
    const image = await buildProductImage(daemon, options);
    const name = postgres === undefined ? image : await buildVersionImage(daemon, postgres);
    process.stdout.write(`${name}\n`);
  });

program
  .command('run <command...>')
  .description("run a command with the product image's PostgreSQL and Node.js")
  .passThroughOptions()
  .action(async (command: string[]) => {
    const daemon = await ensureDaemon();
    if (!(await hasImage(daemon, productImage))) await buildProductImage(daemon);
    process.exitCode = await runInImage(daemon, productImage, command);
  });

const simple = {
  kill: 'kill a node, preserving its unsynced writes',
  start: 'start a killed node',
  heal: 'reconnect a partitioned node',
  freeze: 'suspend all processes of a node',
  thaw: 'resume a frozen node',
} as const;

for (const verb of Object.keys(simple) as (keyof typeof simple)[]) {
  command(`${verb} <node>`, simple[verb]).action(async (node: string, options: Named) => {
    await (await existing(options))[verb](node);
  });
}

command('cut <node>', 'cut a node off from all others, or from one of them')
  .option('--from <node>', 'only from this node')
  .option('--one-way', 'drop only the packets that <node> sends to the other one')
  .action(async (node: string, options: Named & { from?: string; oneWay?: boolean }) => {
    await (await existing(options)).cut(node, options);
  });

command('cut-overlay <node>', "drop a node's overlay traffic, while Swarm stays healthy")
  .option('--from <node>', 'only between it and this node')
  .option('--one-way', 'drop only the packets that <node> sends')
  .option('--large', 'drop only packets of more than 1400 bytes')
  .action(async (node: string, options: Named & OverlayCut) => {
    await (await existing(options)).cutOverlay(node, options);
  });

command('power-off <nodes...>', 'kill nodes and discard the unsynced writes on their disks').action(
  async (nodes: string[], options: Named) => {
    await (await existing(options)).powerOff(nodes);
  },
);

command('add-disk <node> <volume>', 'create a Docker volume on its own disk').action(
  async (node: string, volume: string, options: Named) => {
    await (await existing(options)).addDisk(node, volume);
  },
);

const diskCommands = {
  hang: "block all writes to a volume's disk",
  fail: "make a volume's disk return I/O errors",
  repair: 'thaw a hung disk, or remount a failed disk by killing its container',
  remove: 'delete an unused volume and its disk',
} as const;

for (const verb of Object.keys(diskCommands) as (keyof typeof diskCommands)[]) {
  command(`${verb}-disk <volume>`, diskCommands[verb]).action(
    async (volume: string, options: Named) => {
      await (await existing(options)).disks[verb](volume);
    },
  );
}

command('repair', 'repair every node, link and disk').action(async (options: Named) => {
  await (await existing(options)).repair();
});

command('exec <node> <command...>', 'run a command inside a node (--name goes before <node>)')
  .passThroughOptions()
  .action(async (node: string, argv: string[], options: Named) => {
    const lab = await existing(options);
    const terminal = process.stdin.isTTY && process.stdout.isTTY ? ['--tty'] : [];
    const args = ['exec', '--interactive', ...terminal, lab.container(node), ...argv];
    process.exitCode = await showDocker(lab.hostDocker, args);
  });

function print(rows: readonly NodeStatus[]): void {
  const table = new Table({
    head: ['node', 'address', 'container', 'network', 'swarm', 'manager'],
    style: { head: [], border: [] },
  });
  for (const row of rows) {
    table.push([row.name, row.address, row.container, row.network, row.swarm, row.manager]);
  }
  process.stdout.write(`${table.toString()}\n`);
  if (rows.every((row) => row.swarm === 'unknown')) note('no manager is reachable');
}

program.parseAsync().catch((error: unknown) => {
  if (error instanceof LabError) process.stderr.write(`${error.message}\n`);
  else console.error(error);
  process.exitCode = 1;
});
