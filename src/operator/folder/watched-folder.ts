/** Stores valid specs from the watched directory and reports invalid files. */
import { readDocument } from '../../adapters/files/documents';
import { type Log } from '../../adapters/log';
import { specRecordName } from '../../core/base/names';
import { type SpecRecord } from '../../core/model/spec/spec';
import { acceptSpec } from '../accept-spec';
import { type Operator } from '../operator';
import { type Clock } from '../../core/model/ports';
import { extractClusterName } from '../../adapters/git/files';
import { SpecDirectoryWatcher } from './spec-folder';
import { validateSubmittedDocument, type ValidationPorts } from '../validate-spec';

interface FolderDependencies extends ValidationPorts {
  readonly operator: Operator;
  readonly log: Log;
  readonly clock: Clock;
}

/** Creates the watcher, or returns null if no directory is configured. */
export function watchSpecDirectory(
  directory: string | null,
  dependencies: FolderDependencies,
): SpecDirectoryWatcher | null {
  const { store, operator, log, clock } = dependencies;
  if (directory === null || directory === '') return null;
  return new SpecDirectoryWatcher(directory, {
    log,
    validate: async (path) => {
      const { document, findings } = readDocument(path);
      if (findings.length > 0) return { spec: null, document, findings };
      return await validateSubmittedDocument(document, 'file', dependencies);
    },
    appliedDigests: async (cluster) =>
      (await store.read<SpecRecord>(specRecordName(cluster)))?.value.appliedDigests ?? [],
    accept: async ({ path, digest, spec, document }) => {
      const now = clock.now().toISOString();
      const source = { kind: 'file', path } as const;
      const { outcome, generation } = await acceptSpec(store, {
        spec,
        document,
        source,
        digest,
        now,
      });
      operator.refuseSpec(spec.cluster, null, 'folder');
      log.info('Applied a watched cluster file', {
        path,
        cluster: spec.cluster,
        outcome,
        generation,
      });
    },
    refuse: (path, document, message) => {
      log.warn('Rejected a watched cluster file; the last valid spec remains in effect', {
        path,
        message,
      });
      operator.refuseSpec(extractClusterName(document), `${path}: ${message}`, 'folder');
    },
  });
}
