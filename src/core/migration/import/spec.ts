/** Validates and describes `spec.bootstrap.import`. */
import { type SpecDraft } from '../../model/spec/draft';
import { createFieldError, type ValidationFinding } from '../../model/spec/findings';
import { type ImportSpec } from '../../model/types/import';

export function checkImportSpec({ bootstrap }: SpecDraft): ValidationFinding[] {
  if (bootstrap === undefined || 'restore' in bootstrap !== 'import' in bootstrap) return [];
  if ('replacesOriginal' in bootstrap && !('import' in bootstrap)) return [];
  return [
    createFieldError(
      'spec.bootstrap',
      'exactly one of `restore` and `import` is required',
      'use `restore` for a pgswarm backup, or `import` for a running PostgreSQL server',
    ),
  ];
}

export const describeImport = ({ secret, databases, follow }: ImportSpec): string =>
  `${databases?.join(', ') ?? 'all databases'} from the server in the secret ${secret}${follow ? ', following its changes' : ''}`;
