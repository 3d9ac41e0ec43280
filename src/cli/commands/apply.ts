/** `pgswarm apply`: writes specs to the store and optionally waits until they take effect. */
import { readFileFingerprint } from '../../adapters/files/fingerprint';
import { OperatingError } from '../../core/base/errors';
import { assertExpectedGeneration, type AcceptSpecResult } from '../../operator/accept-spec';
import {
  computeReliabilityEstimates,
  type ReliabilityEstimates,
} from '../../core/reporting/what-if/expectations';
import { withFormerDefault } from '../../core/availability/replication/default-durability';
import { hasErrors } from '../../core/model/spec/findings';
import { isSwitchoverDeclared } from '../../core/availability/membership/succession';
import { type ServerSpec } from '../../core/model/spec/spec';
import { confirmSwitchover } from '../confirm';
import { validateClusterFile, printFindings } from '../documents';
import { retryDuringElection } from '../election';
import { EXIT_SUCCESS, EXIT_FAILURE, createCommandError, type ExitCode } from '../exit';
import { formatReliabilityEstimates, formatQuorumWarning } from '../text/expectations-text';
import { type CliPorts } from '../ports';
import {
  assertProposalApplicable,
  buildSpecProposal,
  type SpecProposal,
  printSpecChanges,
} from '../proposal';
import { waitUntilReady, type ReadinessWaitOptions } from '../wait';
import { storeProposal } from '../store-proposal';
import {
  lacksManagerFaultTolerance,
  layoutAfterApply,
  plannedLayout,
} from '../../core/reporting/what-if/quorum-loss';
import { loadClusterWithSpec, readState } from '../cluster';
import { describeRoleChangeRisk } from '../../core/reporting/doctor/other-services';
import { warnOfOtherServices } from '../other-services';

export interface ApplyOptions {
  readonly file: readonly string[];
  /** How many seconds to wait, or true to use the default timeout. */
  readonly wait?: number | true;
  readonly dryRun?: boolean;
  /**
   * Apply the file only if the cluster is currently at this generation. Cannot be used with
   * multiple files.
   */
  readonly ifGeneration?: number;
  readonly watch?: boolean;
  readonly yes?: boolean;
}

/** The default timeout for `--wait`. It does not apply while data is being copied. */
const WAIT_SECONDS = 300;

/** Polling interval for a watched file. */
const POLL_INTERVAL_MS = 250;

type ApplyResult = Omit<ReadinessWaitOptions, 'seconds'>;

export async function run(ports: CliPorts, options: ApplyOptions): Promise<ExitCode> {
  const { file: files } = options;
  if (options.watch === true) {
    if (files.includes('-')) {
      throw createCommandError('NotAFile', 'Cannot watch standard input. Specify a file with -f.');
    }
    await Promise.all(files.map((file) => watch(ports, options, file)));
    return EXIT_SUCCESS;
  }
  if (files.length > 1 && options.ifGeneration !== undefined) {
    throw createCommandError(
      'OneFileOnly',
      '--if-generation can only be used with a single cluster file.',
    );
  }
  // Validate all files before applying any of them.
  if (files.length > 1 && !validateFiles(ports, files)) return EXIT_FAILURE;
  let code: ExitCode = EXIT_SUCCESS;
  const applied: ApplyResult[] = [];
  for (const file of files) {
    const result = await apply(ports, options, file);
    if (result === null) code = EXIT_FAILURE;
    else if (result !== 'dry run') applied.push(result);
  }
  for (const each of applied) await waitIfRequested(ports, options, each);
  return code;
}

/**
 * Validates the files. Standard input can be read only once, so it is skipped here and validated
 * when it is applied.
 */
function validateFiles(ports: CliPorts, files: readonly string[]): boolean {
  const invalidFiles = files
    .filter((file) => file !== '-')
    .map((file) => validateClusterFile(file, []))
    .filter(({ findings }) => hasErrors(findings));
  for (const each of invalidFiles) printFindings(ports.output, each);
  if (invalidFiles.length > 0) ports.output.note('No files were applied.');
  return invalidFiles.length === 0;
}

/**
 * Applies the file each time it is saved, until Ctrl-C. Errors in the file are printed and do not
 * end the watch.
 */
async function watch(ports: CliPorts, options: ApplyOptions, file: string): Promise<void> {
  let before: string | null = null;
  let applied: string | null = null;
  do {
    const stamp = await readFileFingerprint(file);
    // The file may be missing or partly written while an editor saves it, so wait until it is
    // unchanged between two polls.
    const isUnchanged = stamp !== null && stamp === before;
    before = stamp;
    if (!isUnchanged || stamp === applied) continue;
    applied = stamp;
    try {
      const result = await apply(ports, options, file);
      if (result !== null && result !== 'dry run') await waitIfRequested(ports, options, result);
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      ports.output.note(`pgswarm: ${error.message}`);
      // Retry at the next poll, when the store may be available again.
      if (error.kind === 'transient') applied = null;
    }
  } while (await ports.clock.pause(POLL_INTERVAL_MS));
}

/** Applies one file. If the file is invalid, prints its errors and returns null. */
async function apply(
  ports: CliPorts,
  options: ApplyOptions,
  file: string,
): Promise<ApplyResult | 'dry run' | null> {
  const proposal = await buildSpecProposal(ports, file);
  if (proposal === null) return null;
  const { ifGeneration } = options;
  const expected = ifGeneration === undefined ? {} : { replaces: ifGeneration };
  assertExpectedGeneration({ spec: proposal.record.spec, ...expected }, proposal.before ?? 0);
  await retryDuringElection(ports, () => assertProposalApplicable(ports, proposal));
  const estimates = await retryDuringElection(ports, () => estimate(ports, proposal));
  await confirmNewPrimary(ports, proposal, options.yes === true || options.dryRun === true);
  if (options.dryRun === true) {
    const { outcome, record } = proposal;
    await printResult(ports, proposal, estimates, { outcome, generation: record.generation });
    ports.output.print('Dry run: no changes were made.');
    return 'dry run';
  }
  const acceptance = await storeProposal(ports, proposal, expected);
  await printResult(ports, proposal, estimates, acceptance);
  const hasNewSettings = proposal.changes.some(({ path }) =>
    /^spec\.(?:postgres|roles|databases)\./u.test(path),
  );
  return {
    cluster: proposal.record.spec.cluster,
    generation: acceptance.generation,
    hasNewSettings,
    isNew: acceptance.outcome === 'created',
  };
}

/** An edit changes the primary if it declares a different one, or removes the server that has the role. */
async function confirmNewPrimary(
  ports: CliPorts,
  { present, record }: SpecProposal,
  yes: boolean,
): Promise<void> {
  const { primary, servers } = record.spec;
  const isKept = ({ name }: ServerSpec): boolean => servers.some((each) => each.name === name);
  if (present === null || (present.primary === primary && present.servers.every(isKept))) return;
  const { view } = await retryDuringElection(ports, () => loadClusterWithSpec(ports, record));
  if (isSwitchoverDeclared(view)) await confirmSwitchover(ports, view, { target: primary, yes });
}

/** If `--wait` was specified, waits until the cluster is ready. */
async function waitIfRequested(
  ports: CliPorts,
  { wait }: ApplyOptions,
  applied: ApplyResult,
): Promise<void> {
  if (wait === undefined) {
    ports.output.note(`Check progress with: pgswarm status ${applied.cluster}`);
    return;
  }
  if ((await retryDuringElection(ports, () => ports.connect().operatorImage())) === null) {
    const sentence = `The spec for ${applied.cluster} was saved, but the cluster cannot be created because pgswarm is not installed in this Swarm. Run: pgswarm install`;
    throw createCommandError('NotInstalled', sentence);
  }
  const limit = wait === true ? { seconds: WAIT_SECONDS, waitsForCopies: true } : { seconds: wait };
  await waitUntilReady(ports, { ...applied, ...limit });
}

/**
 * Estimates the write downtime, data loss and disk usage for a spec. An existing cluster's state is
 * loaded only in a multi-node Swarm with fewer than three managers, where it is needed to warn that
 * losing one node would stop writes.
 */
async function estimate(
  ports: CliPorts,
  { record, present, nodes }: SpecProposal,
): Promise<ReliabilityEstimates> {
  const layout =
    present !== null && nodes.length > 1 && lacksManagerFaultTolerance(nodes)
      ? layoutAfterApply((await loadClusterWithSpec(ports, record)).view)
      : plannedLayout(record.spec, nodes);
  const state =
    present === null ? null : await readState(ports.connect().store, record.spec.cluster);
  return computeReliabilityEstimates(
    withFormerDefault(record.spec, state?.value ?? null),
    null,
    layout,
  );
}

async function printResult(
  ports: CliPorts,
  proposal: SpecProposal,
  estimates: ReliabilityEstimates,
  { outcome, generation }: AcceptSpecResult,
): Promise<void> {
  const { output } = ports;
  const { cluster } = proposal.record.spec;
  output.print(`${output.paint('strong', cluster)} ${outcome} (generation ${generation})`);
  printSpecChanges(output, proposal);
  // Print the estimates only when a cluster is created. For an existing cluster, the user can see
  // them with `pgswarm plan`.
  if (outcome === 'created') {
    output.print(`\n${formatReliabilityEstimates(estimates, output.paint)}`);
  } else for (const line of formatQuorumWarning(estimates, output.paint)) output.print(line);
  if (estimates.quorum !== undefined) await warnOfOtherServices(ports, describeRoleChangeRisk);
}
