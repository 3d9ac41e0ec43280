/**
 * Converts a cluster file to a spec, or reports all validation errors at once. Validation covers
 * YAML syntax, the schema (`crds/`) and cross-field consistency (`core/reconcile/cluster-file/checks`).
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { Ajv, type ErrorObject, type ValidateFunction } from 'ajv';
import { checkSpec } from '../../core/reconcile/cluster-file/checks';
import { type ExistingCluster } from '../../core/model/spec/existing-clusters';
import { type ClusterFileDraft } from '../../core/model/spec/draft';
import { withFormerDefaults } from '../../core/model/spec/former-defaults';
import { applySpecDefaults } from '../../core/reconcile/cluster-file/defaults';
import {
  EMPTY_VALIDATION_CONTEXT,
  chooseClusterSubnet,
  type ValidationContext,
} from '../../core/reconcile/cluster-file/free-subnet';
import {
  createFieldError,
  hasErrors,
  quoteForMessage,
  sortFindings,
  type ValidationFinding,
} from '../../core/model/spec/findings';
import { errorMessage } from '../../core/base/errors';
import { type PostgresCluster } from '../../core/model/spec/generated';
import { findClosestMatch } from '../../core/base/suggestions';
import { checkParameterValues } from '../../core/databases/parameter-definitions';
import { type Spec } from '../../core/model/spec/spec';
import { clusterSchema, loadParameterDefinitions } from './definitions';
import { schemaErrorsToFindings, type SchemaFinding } from './schema-errors';
import { MAX_YAML_FILE_BYTES, parseYaml, fileTooLargeResult, type YamlParseResult } from './yaml';
import { decodeText } from '../../core/base/text';
import { isContainer } from './preserve-strings';

const KIND = 'PostgresCluster';
/** Hints for common but unsupported values of `kind`. Each hint suggests an alternative. */
const UNSUPPORTED_KIND_HINTS: Readonly<Record<string, string>> = {
  Backup: 'run `pgswarm backup`',
  ScheduledBackup: `define the schedule under spec.backup.schedules in the ${KIND} document`,
  Restore: `use ${KIND}, the only supported kind`,
};

/**
 * The maximum number of errors to report. A file with more errors is probably not a cluster file.
 */
const ERRORS_MAX = 200;

export interface ValidationResult {
  /** The spec, or null if validation failed. */
  readonly spec: Spec | null;
  readonly document: unknown;
  readonly findings: readonly ValidationFinding[];
}

/** Reads and parses one document without validating it. */
export function readDocument(path: string): YamlParseResult {
  let bytes: Buffer;
  try {
    const file = openSync(path, 'r');
    try {
      bytes = readStart(file, MAX_YAML_FILE_BYTES + 1);
    } finally {
      closeSync(file);
    }
  } catch (error) {
    return { document: undefined, findings: [readErrorFinding(path, error)] };
  }
  return decodeDocument(bytes, path);
}

/** Like `readDocument`, but reads standard input. */
export const readStandardInput = (): YamlParseResult =>
  decodeDocument(readStart(0, MAX_YAML_FILE_BYTES + 1), 'stdin');

export interface DecodedDocument extends YamlParseResult {
  /** The source text, or null if the file is too large or is not UTF-8. */
  readonly text: string | null;
}

/** Decodes and parses a file's content. `bytes` is null if the file was too large to read. */
export function decodeDocument(bytes: Buffer | null, path: string): DecodedDocument {
  if (bytes === null || bytes.length > MAX_YAML_FILE_BYTES) {
    return { ...fileTooLargeResult(path), text: null };
  }
  const text = decodeText(bytes);
  if (text !== null) return { ...parseDocument(text, path), text };
  const hint = 'check that this is the right file, and save it as UTF-8';
  const finding = createFieldError(path, 'the file is not valid UTF-8 text', hint);
  return { document: undefined, findings: [finding], text };
}

export const parseDocument = (text: string, sourceName: string): YamlParseResult =>
  parseYaml(text, sourceName);

/** Reads at most `bytesMax` bytes, even from an endless source such as a pipe or device. */
function readStart(file: number, bytesMax: number): Buffer {
  const buffer = Buffer.alloc(bytesMax);
  let length = 0;
  let read: number;
  do {
    read = readSync(file, buffer, length, bytesMax - length, null);
    length += read;
  } while (read > 0 && length < bytesMax);
  return buffer.subarray(0, length);
}

const READ_ERRORS: Readonly<Record<string, readonly [message: string, hint: string]>> = {
  ENOENT: ['the file does not exist', 'check the path'],
  EISDIR: ['the path is a directory', 'specify a cluster file instead'],
  EACCES: ['could not read the file: permission denied', 'check the file permissions'],
};

function readErrorFinding(path: string, error: unknown): ValidationFinding {
  const code = (error as NodeJS.ErrnoException).code ?? '';
  const known = Object.hasOwn(READ_ERRORS, code) ? READ_ERRORS[code] : undefined;
  const [message, hint] = known ?? [
    `could not read the file: ${errorMessage(error)}`,
    'check the path',
  ];
  return createFieldError(path, message, hint);
}

/**
 * Validates a document and returns all errors and warnings. `others` lists the existing clusters.
 */
export function validateDocument(
  document: unknown,
  others: readonly ExistingCluster[] = [],
  context: ValidationContext = EMPTY_VALIDATION_CONTEXT,
): ValidationResult {
  const kindError = checkKind(document);
  if (kindError !== null) return { spec: null, document, findings: [kindError] };
  const validator = schemaValidator();
  const errors = validator(document) ? [] : (validator.errors ?? []);
  if (errors.length > ERRORS_MAX) return tooManyErrorsResult(document, errors);
  const faults = schemaErrorsToFindings(errors);
  const cleared = clearInvalidValues(document, faults) as ClusterFileDraft<PostgresCluster>;
  const former = context.formerDefaults?.get(cleared.metadata?.name ?? '') ?? [];
  const validPart = withFormerDefaults(cleared as PostgresCluster, former);
  const known = [...faults.map(({ finding }) => finding), ...checkSpec(validPart, others, context)];
  const findings = sortFindings([...known, ...checkWithPostgres(validPart, known)]);
  if (hasErrors(findings)) return { spec: null, document, findings };
  const subnet = chooseClusterSubnet(validPart.metadata.name, others, context);
  return { spec: applySpecDefaults(validPart, subnet), document, findings };
}

/**
 * Checks for parameters that PostgreSQL would reject. Parameters that already have an error are
 * skipped.
 */
function checkWithPostgres(
  { spec }: ClusterFileDraft<PostgresCluster>,
  known: readonly ValidationFinding[],
): readonly ValidationFinding[] {
  const { postgres, roles = [], databases = [] } = spec ?? {};
  const version = postgres?.version;
  if (version === undefined) return [];
  return [
    ['spec.postgres.parameters', postgres?.parameters] as const,
    ...roles.map((each, index) => [`spec.roles[${index}].settings`, each?.settings] as const),
    ...databases.map(
      (each, index) => [`spec.databases[${index}].settings`, each?.settings] as const,
    ),
  ]
    .flatMap(([path, values]) =>
      values === undefined
        ? []
        : checkParameterValues(path, values, { version, forms: loadParameterDefinitions() }),
    )
    .filter((finding) => !hasErrors(known.filter(({ path }) => path === finding.path)));
}

/** Reports only the first ERRORS_MAX errors, to limit processing time and output. */
function tooManyErrorsResult(document: unknown, errors: readonly ErrorObject[]): ValidationResult {
  const faults = schemaErrorsToFindings(errors.slice(0, ERRORS_MAX)).map(({ finding }) => finding);
  const message = `the file has more than ${ERRORS_MAX} errors`;
  const more = createFieldError(
    'document',
    message,
    'check that this is the right file, fix the errors above, and try again',
  );
  return { spec: null, document, findings: [...sortFindings(faults), more] };
}

let compiled: ValidateFunction | null = null;

function schemaValidator(): ValidateFunction {
  if (compiled !== null) return compiled;
  const ajv = new Ajv({ strict: true, allErrors: true, verbose: true, allowUnionTypes: true });
  ajv.addVocabulary(['x-form']);
  compiled = ajv.compile(clusterSchema());
  return compiled;
}

/**
 * Checks `kind` before anything else, because field errors are meaningless if the document is not a
 * PostgresCluster.
 */
function checkKind(document: unknown): ValidationFinding | null {
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    const hint = `start the file with \`apiVersion: pgswarm.dev/v1\` and \`kind: ${KIND}\``;
    return createFieldError('document', 'the document must be a YAML mapping', hint);
  }
  const { kind } = document as { readonly kind?: unknown };
  if (typeof kind !== 'string' || kind === KIND || findClosestMatch(kind, [KIND]) !== null) {
    return null;
  }
  const instead = Object.hasOwn(UNSUPPORTED_KIND_HINTS, kind)
    ? UNSUPPORTED_KIND_HINTS[kind]
    : undefined;
  if (instead !== undefined) {
    return createFieldError(
      'kind',
      `the kind ${kind} is not supported by this version of pgswarm`,
      instead,
    );
  }
  return createFieldError('kind', `unknown kind ${quoteForMessage(kind)}`, `use \`kind: ${KIND}\``);
}

/**
 * Returns a copy with every invalid value set to undefined. Values are not deleted, so list items
 * keep their indexes and a mapping with one invalid entry does not appear empty.
 */
function clearInvalidValues(document: unknown, faults: readonly SchemaFinding[]): unknown {
  const copy = structuredClone(document);
  for (const { place } of faults) {
    let holder: unknown = { document: copy };
    for (const key of ['document', ...place.slice(0, -1)]) {
      holder = isContainer(holder) ? holder[key] : undefined;
    }
    const last = place.at(-1);
    if (last === undefined) return {};
    if (isContainer(holder) && Object.hasOwn(holder, last)) holder[last] = undefined;
  }
  return copy;
}
