/**
 * Carries out the file system steps in `core/migration/major-upgrade/journal.ts`. PostgreSQL must be stopped,
 * except to release the kept data.
 */
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../../adapters/files/missing';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { removeFileDurably, syncDirectory } from '../../adapters/postgres/durable-files';
import {
  moveTablespacesIntoDataDirectory,
  moveTablespacesToLocations,
  removeLaterTablespaceVersions,
} from '../../adapters/postgres/tablespaces';
import { OperatingError } from '../../core/base/errors';
import {
  describeKeptData,
  nextUpgradeFileStep,
  UPGRADE_FILE_NAMES as NAMES,
  type UpgradeFileStep,
  type UpgradeJournal,
  needsUndoCopy,
} from '../../core/migration/major-upgrade/journal';
import { type KeptDataReport } from '../../core/model/protocol/major-upgrade';
import { updateVolumeTag } from '../../adapters/stored/volume-tag';
import { runProgram } from '../../adapters/postgres/programs';
import { UPGRADE_JOURNAL } from '../../adapters/stored/major-upgrade';

/** The marker files that describe `pgdata`, and do not apply to its replacement. */
const DATA_MARKERS: readonly string[] = ['rewinding', 'stray', 'primary-term'];
/** Guards against an endless loop. The longest valid sequence has nine steps. */
const MAX_STEPS = 20;

export async function readKeptData(volume: string): Promise<KeptDataReport | null> {
  const journal = await UPGRADE_JOURNAL.read(volume);
  return journal === null ? null : describeKeptData(journal, await readdir(volume));
}

async function measureUndoCopy(volume: string): Promise<string> {
  const files = ['-type', 'f', '!', '-name', 'xlogtemp.*', '-printf', '%s '];
  const text = await runProgram(
    'find',
    [join(volume, NAMES.undo), '-ignore_readdir_race', ...files],
    { binDirectory: '' },
  );
  const sizes = text.trim().split(' ').map(Number);
  return `${sizes.length} files, ${sizes.reduce((sum, size) => sum + size, 0)} bytes`;
}

/** Unlike `readKeptData`, this also notices that files of the undo copy were deleted or truncated. */
export async function canRevertToKeptData(volume: string): Promise<boolean> {
  const journal = await UPGRADE_JOURNAL.read(volume);
  if (journal === null || !describeKeptData(journal, await readdir(volume)).canRevert) return false;
  return !needsUndoCopy(journal) || journal.undoSize === (await measureUndoCopy(volume));
}

/** Completes any interrupted steps. */
export async function resumeUpgradeSteps(volume: string): Promise<void> {
  for (let count = 0; count < MAX_STEPS; count += 1) {
    const journal = await UPGRADE_JOURNAL.read(volume);
    const step = nextUpgradeFileStep(await readdir(volume), journal?.phase ?? null);
    if (step === null) return;
    await executeStep(volume, step, journal);
  }
  throw new Error(`the major upgrade did not finish its file operations in ${MAX_STEPS} steps`);
}

/**
 * Call this before pg_upgrade, which disables the old data directory when it links files. After a
 * crash, the journal then makes that directory usable again.
 */
export async function beginConversion(volume: string, before: string): Promise<void> {
  await requireNoKeptData(volume);
  const journal = { before, after: before, hasRun: false, isIndependent: false };
  await UPGRADE_JOURNAL.write(volume, { ...journal, phase: 'reverting' });
}

/** Makes the synced staging directory the data directory, and keeps the previous one. */
export async function installUpgradedData(
  volume: string,
  journal: Omit<UpgradeJournal, 'phase'>,
): Promise<void> {
  await requireNoKeptData(volume);
  await syncDirectory(join(volume, NAMES.staging));
  await removeLargeTree(join(volume, NAMES.upgraded));
  await executeStep(volume, { kind: 'rename', from: 'staging', to: 'upgraded' }, null);
  const size =
    journal.undoWalBytes === undefined ? {} : { undoSize: await measureUndoCopy(volume) };
  await UPGRADE_JOURNAL.write(volume, { ...journal, ...size, phase: 'swapping' });
  await resumeUpgradeSteps(volume);
}

/** Call this before starting PostgreSQL, which invalidates a linked old data directory. */
export async function markUpgradedDataUsed(volume: string): Promise<void> {
  const journal = await UPGRADE_JOURNAL.read(volume);
  if (journal?.hasRun === false) await UPGRADE_JOURNAL.write(volume, { ...journal, hasRun: true });
}

/** Reinstates the kept data directory. The discarded one is left in the staging directory. */
export async function revertToKeptData(volume: string): Promise<void> {
  await resumeUpgradeSteps(volume);
  const journal = await UPGRADE_JOURNAL.read(volume);
  if (journal === null) return;
  if (!(await canRevertToKeptData(volume))) {
    const message = `could not return to the data from before the major upgrade: it is missing or no longer usable`;
    throw new OperatingError('refused', 'OldDataUnusable', message);
  }
  await UPGRADE_JOURNAL.write(volume, {
    ...journal,
    phase: needsUndoCopy(journal) ? 'unlinking' : 'reverting',
  });
  await resumeUpgradeSteps(volume);
}

/** Keeps the discarded directory until the old version runs, so that clients do not wait for its deletion. */
export async function setDiscardedDataAside(volume: string): Promise<void> {
  const names = await readdir(volume);
  if (!names.includes(NAMES.staging) || names.includes(NAMES.undo)) return;
  await executeStep(volume, { kind: 'rename', from: 'staging', to: 'undo' }, null);
}

export async function releaseKeptData(volume: string): Promise<void> {
  const journal = await UPGRADE_JOURNAL.read(volume);
  if (journal?.phase === 'swapped') {
    await UPGRADE_JOURNAL.write(volume, { ...journal, phase: 'releasing' });
  }
  await resumeUpgradeSteps(volume);
}

async function requireNoKeptData(volume: string): Promise<void> {
  if (!(await readdir(volume)).includes(NAMES.before)) return;
  const message = `the data volume already contains ${NAMES.before}; remove it if it is no longer needed`;
  throw new OperatingError('refused', 'OldCopyInTheWay', message);
}

async function executeStep(
  volume: string,
  step: UpgradeFileStep,
  journal: UpgradeJournal | null,
): Promise<void> {
  const data = join(volume, NAMES.data);
  if (step.kind === 'rename') {
    if (step.from === 'data') await moveTablespacesIntoDataDirectory(data);
    await rename(join(volume, NAMES[step.from]), join(volume, NAMES[step.to]));
  } else if (step.kind === 'remove') await removeLargeTree(join(volume, NAMES[step.name]));
  else if (step.kind === 'finish-swap' && journal !== null) {
    await adoptDataDirectory(volume, journal.after);
    await UPGRADE_JOURNAL.write(volume, { ...journal, phase: 'swapped' });
  } else if (step.kind === 'begin-revert' && journal !== null) {
    await UPGRADE_JOURNAL.write(volume, { ...journal, phase: 'reverting' });
  } else {
    if (step.kind === 'finish-revert' && journal !== null) await finishRevert(volume, journal);
    await removeFileDurably(join(volume, NAMES.journal));
  }
  await syncDirectory(volume);
}

async function finishRevert(volume: string, { before, after }: UpgradeJournal): Promise<void> {
  const global = join(volume, NAMES.data, 'global');
  const control = join(global, 'pg_control');
  if (!(await pathExists(control))) {
    // See "Reverting to old cluster" in the manual of pg_upgrade.
    await rename(`${control}.old`, control);
  }
  await syncDirectory(global);
  if (before === after) await removeLaterTablespaceVersions(join(volume, NAMES.data));
  else await adoptDataDirectory(volume, before);
}

async function adoptDataDirectory(volume: string, systemIdentifier: string): Promise<void> {
  await moveTablespacesToLocations(join(volume, NAMES.data));
  for (const name of DATA_MARKERS) await removeFileDurably(join(volume, name));
  await updateVolumeTag(volume, { systemIdentifier });
}
