/** Detects changes that the last exported recovery file lacks, and that a recovery would need. */
import { type ClusterView } from '../../model/situation';
import { type RecoveryFileExport, type RecoveryFileSubject } from '../../model/state';
import { listRequiredSecrets } from './contents';

const SUBJECTS: Readonly<Record<RecoveryFileSubject, string>> = {
  servers: 'the servers or their disks',
  retention: 'the retention policy',
  store: 'the off-site location',
  secrets: 'the secrets',
  version: 'the PostgreSQL version',
  rootKey: 'the root key',
};

/** The order of the fields in a cluster file has no meaning. */
const serialize = (value: unknown): string =>
  JSON.stringify(value ?? null, (_, each: unknown) =>
    each === null || typeof each !== 'object' || Array.isArray(each)
      ? each
      : Object.fromEntries(Object.entries(each).toSorted(([a], [b]) => (a < b ? -1 : 1))),
  );

export function summarizeForRecovery({
  spec,
  state,
  situation: { record, fingerprints },
}: ClusterView): RecoveryFileExport['contents'] {
  const { retention, ...remote } = record.spec.archive.remote ?? {};
  const store = { ...remote, secret: undefined, bytesPerSecondMax: undefined };
  const servers = record.spec.servers.map(({ name, storage }) => serialize([name, storage]));
  return {
    servers: servers.toSorted().join(),
    retention: serialize([record.spec.backup.retention, retention]),
    store: serialize(store),
    secrets: listRequiredSecrets(spec)
      .map(({ name }) => name)
      .toSorted()
      .join(),
    version: String(record.spec.postgres.version),
    ...(fingerprints === null ? {} : { rootKey: state.key ?? fingerprints.control }),
  };
}

export function describeOutdatedRecoveryFile(view: ClusterView): string | null {
  const { recoveryFile } = view.state;
  if (recoveryFile === null) {
    // After the loss of the site, only a recovery file leads to such a cluster's data.
    return view.spec.archive.remote === undefined
      ? null
      : 'This Swarm has no record of a recovery file that contains this cluster. To create one, run: pgswarm recovery-file export FILE';
  }
  const current = summarizeForRecovery(view);
  const changed = (Object.keys(SUBJECTS) as RecoveryFileSubject[]).filter((subject) => {
    const [before, now] = [recoveryFile.contents[subject], current[subject]];
    return before !== undefined && now !== undefined && before !== now;
  });
  if (changed.length === 0) return null;
  const subjects = changed.map((subject) => SUBJECTS[subject]).join(', ');
  return `The recovery file of ${recoveryFile.at} lacks changes to ${subjects}. To replace it, run: pgswarm recovery-file export FILE`;
}
