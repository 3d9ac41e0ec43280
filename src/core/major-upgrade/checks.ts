/** Validates a change of `spec.postgres.version` for a cluster that has data. */
import { type SpecDraft } from '../spec/draft';
import { createFieldError, type ValidationFinding } from '../spec/findings';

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
