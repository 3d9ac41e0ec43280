/** Validates a file from Git or the watched directory with the checks of `pgswarm apply`. */
import { validateDocument, type ValidationResult } from '../adapters/files/documents';
import { type ImageClient } from '../adapters/swarm/images';
import { NO_CLUSTER_LABEL_VALUE } from '../core/names';
import { type Store, type Swarm } from '../core/ports';
import { type SpecAllowlists } from '../core/spec/allowlists';
import { checkImageVersion } from '../core/spec/image-version';
import { listExistingClusters, readFormerDefaults } from './accept-spec';

export interface ValidationPorts {
  readonly store: Store;
  readonly swarm: Pick<Swarm, 'observe'>;
  readonly images: Pick<ImageClient, 'find'>;
  readonly allowed: SpecAllowlists;
}

export async function validateSubmittedDocument(
  document: unknown,
  { store, swarm, images, allowed }: ValidationPorts,
): Promise<ValidationResult> {
  const others = await listExistingClusters(store);
  const formerDefaults = await readFormerDefaults(store);
  const context = { ...(await swarm.observe(NO_CLUSTER_LABEL_VALUE)), allowed, formerDefaults };
  const result = validateDocument(document, others, context);
  const { spec } = result;
  if (spec?.image == null) return result;
  const { dataVersion } = others.find(({ cluster }) => cluster === spec.cluster) ?? {};
  const { environment = [] } = (await images.find(spec.image)) ?? {};
  const finding = checkImageVersion(environment, spec, dataVersion);
  return finding === null ? result : { spec: null, document, findings: [finding] };
}
