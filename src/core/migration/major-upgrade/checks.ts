/** Validates the changes to an existing cluster that concern major upgrades. */
import { type SpecDraft } from '../../model/spec/draft';
import { createFieldError, type ValidationFinding } from '../../model/spec/findings';
import { type ExistingCluster } from '../../model/spec/existing-clusters';

const PATH = 'spec.postgres.version';

export function checkVersionChange(
  spec: SpecDraft,
  dataVersion: number | undefined,
): ValidationFinding[] {
  const wanted = spec.postgres?.version;
  if (wanted === undefined || dataVersion === undefined || wanted === dataVersion) return [];
  const refuse = (message: string, hint: string): ValidationFinding[] => [
    createFieldError(PATH, message, hint),
  ];
  if (wanted < dataVersion) {
    return refuse(
      `the major version cannot be lowered: this cluster's data belongs to PostgreSQL ${dataVersion}`,
      `keep version ${dataVersion}; if the upgrade has not been accepted yet, run pgswarm major-upgrade --undo first`,
    );
  }
  if (spec.sharedStorage !== undefined) {
    return refuse(
      'a cluster on shared storage cannot be upgraded in place',
      `keep version ${dataVersion}, and import this cluster into a new one`,
    );
  }
  if ((spec.subscriptions?.length ?? 0) > 0) {
    return refuse(
      'a cluster with subscriptions cannot be upgraded in place',
      'remove spec.subscriptions first, and declare them again after the upgrade',
    );
  }
  if (spec.image != null) return [];
  return refuse(
    `an upgrade requires an image with PostgreSQL ${dataVersion} and ${wanted} in spec.image`,
    `to build one, run: pgswarm image build --postgres ${wanted} --upgrade-from ${dataVersion}`,
  );
}

/** Refuses to remove every server that keeps the data for an undo. */
export function checkOldDataHolders(
  spec: SpecDraft,
  own: ExistingCluster | undefined,
): ValidationFinding[] {
  const holders = own?.oldDataHolders ?? [];
  const isListed = (servers: SpecDraft['servers']): boolean =>
    servers?.some((server) => holders.includes(server?.name ?? '')) === true;
  if (!isListed(own?.servers) || isListed(spec.servers)) return [];
  return [
    createFieldError(
      'spec.servers',
      `the data from before the major upgrade is kept only on ${holders.join(' and ')}`,
      'keep one of these servers, or first run pgswarm major-upgrade with --accept or --undo',
    ),
  ];
}
