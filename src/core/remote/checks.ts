/** Validation of `spec.archive.remote` that the schema cannot express. */
import { type SpecDraft } from '../spec/draft';
import { createFieldError, createFieldWarning, type ValidationFinding } from '../spec/findings';

const AT = 'spec.archive.remote';

export function checkOffSiteSpec({ archive }: SpecDraft): ValidationFinding[] {
  const remote = archive?.remote;
  if (remote === undefined) return [];
  // Check which keys are present, regardless of their values. An invalid destination still counts
  // as specified, and its error is reported separately.
  const destinations = ['s3', 'volume'].filter((name) => name in remote);
  if (destinations.length !== 1) {
    const message =
      destinations.length === 0
        ? 'no off-site destination is specified'
        : 'only one off-site destination is allowed';
    return [createFieldError(AT, message, 'specify either `s3` or `volume`')];
  }
  const { endpoint } = remote.s3 ?? {};
  if (endpoint?.startsWith('http://') !== true) return [];
  const message = 'plain HTTP exposes the names of clusters, backups and files in transit';
  return [
    createFieldWarning(
      `${AT}.s3.endpoint`,
      message,
      'use https:// unless the store is on a private network',
    ),
  ];
}
