/** The operations and edits of the endurance test. None of them may lose a transfer. */
import { type Random } from '../sim/kernel/random';
import { type Bank, type BankSpec } from './bank';

export interface Occasion {
  readonly bank: Bank;
  readonly round: number;
  readonly random: Random;
  readonly standby: string;
}

export interface Commands {
  /** The command that the fault overlaps. It may fail. */
  readonly begin: readonly string[];
  /** The command that follows the repair. It must succeed. */
  readonly finish?: readonly string[];
}

type Operation = (occasion: Occasion) => Commands;

const WAIT = '--wait=300';

const command =
  (verb: string, ...flags: readonly string[]): Operation =>
  ({ bank }) => ({ begin: [verb, bank.name, ...flags] });

/** The file is applied again, because the fault can prevent the first attempt. */
const edit =
  (change: (spec: BankSpec, occasion: Occasion) => unknown): Operation =>
  (occasion) => {
    change(occasion.bank.spec, occasion);
    const apply = ['apply', '-f', occasion.bank.writeFile()];
    return { begin: apply, finish: apply };
  };

function addOrRemoveServer(spec: BankSpec, { round, random }: Occasion): void {
  const { servers } = spec;
  if (servers.length === 3) {
    servers.push({ name: `extra${round}`, node: random.pick(servers).node, port: 5440 });
  } else if (servers.pop()?.name === spec.primary) spec.primary = random.pick(servers).name;
}

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  backup: command('backup', WAIT),
  incremental: command('backup', '--incremental', WAIT),
  dump: command('backup', '--method', 'dump', WAIT),
  drill: command('drill', WAIT),
  restart: command('restart', WAIT),
  'restart-with-switchover': command('restart', '--switchover', WAIT),
  promote: ({ bank, standby }) => ({ begin: ['promote', bank.name, standby, '--yes'] }),
  reclone: ({ bank, standby }) => ({
    begin: ['reclone', bank.name, standby, '--replace-data', '--yes'],
  }),
  fence: ({ bank, standby }) => ({
    begin: ['fence', bank.name, standby, '--yes'],
    finish: ['unfence', bank.name, standby],
  }),
  pause: ({ bank }) => ({ begin: ['pause', bank.name], finish: ['resume', bank.name] }),
  'edit-primary': edit((spec, { standby }) => (spec.primary = standby)),
  'edit-servers': edit(addOrRemoveServer),
  'edit-work-mem': edit(({ postgres }, { random }) => {
    postgres.parameters['work_mem'] = `${random.integer(4, 64)}MB`;
  }),
  'edit-connections': edit(({ postgres }, { random }) => {
    postgres.parameters['max_connections'] = random.integer(100, 200);
  }),
  'edit-memory': edit(({ resources }, { random }) => {
    resources.limits.memory = `${random.integer(8000, 9000)}MB`;
  }),
  'edit-pooling': edit(({ endpoint }) => {
    endpoint.pooling = endpoint.pooling === 'none' ? 'transaction' : 'none';
  }),
};
