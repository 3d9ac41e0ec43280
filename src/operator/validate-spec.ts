/** Validates a file from Git or the watched directory with the checks of `pgswarm apply`. */
import { validateDocument, type ValidationResult } from '../adapters/files/documents';
import { type ImageClient } from '../adapters/swarm/images';
import { NO_CLUSTER_LABEL_VALUE } from '../core/base/names';
import { type Store, type Swarm } from '../core/model/ports';
import { identityRecordName } from '../core/availability/recovery-files/identity';
import { checkSourceArchive, findLatestSource } from '../core/backups/restore/outdated-source';
import { type SpecAllowlists } from '../core/reconcile/cluster-file/allowlists';
import { divideClusters, type SourceClusters } from '../core/model/spec/file-sources';
import { checkImageVersion } from '../core/reconcile/cluster-file/image-version';
import { type FileSource } from '../core/model/spec/spec';
import { type ClusterIdentity } from '../core/model/state';
import { selectSpecRecords, listExistingClusters, readFormerDefaults } from './accept-spec';
import { type Operator } from './operator';

export interface ValidationPorts {
  readonly store: Store;
  readonly swarm: Pick<Swarm, 'observe'>;
  readonly images: Pick<ImageClient, 'find'>;
  readonly allowed: SpecAllowlists;
  readonly operatorImage: string;
  readonly operator: Pick<Operator, 'informedView'>;
}

export async function validateSubmittedDocument(
  document: unknown,
  source: FileSource,
  { store, swarm, images, allowed: lists, operatorImage, operator }: ValidationPorts,
): Promise<ValidationResult> {
  const others = await listExistingClusters(store);
  const allowed = { ...lists, operatorImage, ...(await readSourceClusters(store, source)) };
  const formerDefaults = await readFormerDefaults(store);
  const context = { ...(await swarm.observe(NO_CLUSTER_LABEL_VALUE)), allowed, formerDefaults };
  const result = validateDocument(document, others, context);
  const { spec } = result;
  if (spec === null) return result;
  const original = findLatestSource(spec, others);
  const lag =
    original === null ? null : checkSourceArchive(spec, await operator.informedView(original));
  if (lag !== null) return { spec: null, document, findings: [lag] };
  if (spec.image === null) return result;
  const { dataVersion } = others.find(({ cluster }) => cluster === spec.cluster) ?? {};
  const { environment = [] } = (await images.find(spec.image)) ?? {};
  const finding = checkImageVersion(environment, spec, dataVersion);
  return finding === null ? result : { spec: null, document, findings: [finding] };
}

async function readSourceClusters(store: Store, source: FileSource): Promise<SourceClusters> {
  const records = (await store.list()).filter(({ value }) => value !== null);

  const identities = records.flatMap(({ name, value }) => {
    const [, cluster = ''] = name.split('.');
    return name === identityRecordName(cluster)
      ? [[cluster, value as ClusterIdentity] as const]
      : [];
  });
  return divideClusters(source, selectSpecRecords(records), new Map(identities));
}
