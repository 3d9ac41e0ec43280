/**
 * Converts a file to a spec, or reports all its problems at once. Validation covers the syntax, the
 * fields and their types (`crds/`), and consistency between fields (`core/spec/checks`).
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { Ajv, type ErrorObject, type ValidateFunction } from 'ajv';
import { checkSpec } from '../../core/spec/checks';
import { type OtherCluster } from '../../core/spec/others';
import { type Draft } from '../../core/spec/draft';
import { withDefaults } from '../../core/spec/defaults';
import { NOTHING_AROUND, subnetFor, type Around } from '../../core/spec/free-subnet';
import { errorAt, hasErrors, quoted, sortFindings, type Finding } from '../../core/spec/findings';
import { messageOf } from '../../core/errors';
import { type PostgresCluster } from '../../core/spec/generated';
import { nearest } from '../../core/spec/nearest';
import { checkForms } from '../../core/spec/parameter-forms';
import { type Spec } from '../../core/spec/spec';
import { clusterSchema, parameterForms } from './definitions';
import { foldErrors, type SchemaFinding } from './folding';
import { FILE_BYTES_MAX, parseYaml, tooLarge, type Parsed } from './yaml';

const KIND = 'PostgresCluster';
/** Unsupported kinds that users may expect, each with the alternative to suggest. */
const KINDS_ELSEWHERE: Readonly<Record<string, string>> = {
  Backup: 'run `pgswarm backup`',
  ScheduledBackup: `define the schedule under spec.backup.schedules in the ${KIND}`,
  Restore: `use ${KIND}, the only supported kind`,
};

/** A file with more errors than this is probably the wrong file. */
const ERRORS_MAX = 200;

export interface Validated {
  /** The spec, or null if any finding is an error. */
  readonly spec: Spec | null;
  readonly document: unknown;
  readonly findings: readonly Finding[];
}

/** Reads and parses one document without validating it. */
export function readDocument(path: string): Parsed {
  let bytes: Buffer;
  try {
    const file = openSync(path, 'r');
    try {
      bytes = readStart(file, FILE_BYTES_MAX + 1);
    } finally {
      closeSync(file);
    }
  } catch (error) {
    return { document: undefined, findings: [unreadable(path, error)] };
  }
  return documentOf(bytes, path);
}

/** Like `readDocument`, but reads standard input. */
export const readStandardInput = (): Parsed =>
  documentOf(readStart(0, FILE_BYTES_MAX + 1), 'stdin');

export interface Decoded extends Parsed {
  /** The source text, or null if the file is too large or is not UTF-8. */
  readonly text: string | null;
}

/** Decodes and parses a file's content. `bytes` is null if the file was too large to read. */
export function documentOf(bytes: Buffer | null, path: string): Decoded {
  if (bytes === null || bytes.length > FILE_BYTES_MAX) return { ...tooLarge(path), text: null };
  const encoding = encodingOf(bytes);
  const text = decode(bytes, encoding);
  if (text !== null) {
    return { ...parseDocument(text, path), text: encoding === 'utf-8' ? text : null };
  }
  const hint = 'check that this is the right file, and save it as UTF-8';
  const finding = errorAt(path, 'the file is not valid UTF-8 text', hint);
  return { document: undefined, findings: [finding], text };
}

function decode(bytes: Buffer, encoding: Encoding): string | null {
  try {
    return new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch (error) {
    if (error instanceof TypeError) return null;
    throw error;
  }
}

/** UTF-16 is supported because PowerShell writes files in that encoding. */
type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** Detects UTF-16 from the byte order mark, or from the zero byte of a leading ASCII character. */
function encodingOf([first = 0, second = 0]: Buffer): Encoding {
  const isPlain = (byte: number): boolean => byte >= 9 && byte < 127;
  if ((first === 0xff && second === 0xfe) || (isPlain(first) && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && isPlain(second))) return 'utf-16be';
  return 'utf-8';
}

export const parseDocument = (text: string, sourceName: string): Parsed =>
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

const UNREADABLE: Readonly<Record<string, readonly [message: string, hint: string]>> = {
  ENOENT: ['the file does not exist', 'check the path'],
  EISDIR: ['the path is a directory', 'specify a cluster file instead'],
  EACCES: ['could not read the file: permission denied', 'check the file permissions'],
};

function unreadable(path: string, error: unknown): Finding {
  const code = (error as NodeJS.ErrnoException).code ?? '';
  const known = Object.hasOwn(UNREADABLE, code) ? UNREADABLE[code] : undefined;
  const [message, hint] = known ?? [
    `could not read the file: ${messageOf(error)}`,
    'check the path',
  ];
  return errorAt(path, message, hint);
}

/** Validates a document and returns all findings. `others` lists the existing clusters. */
export function validate(
  document: unknown,
  others: readonly OtherCluster[] = [],
  around: Around = NOTHING_AROUND,
): Validated {
  const stranger = checkKind(document);
  if (stranger !== null) return { spec: null, document, findings: [stranger] };
  const validator = schemaValidator();
  const errors = validator(document) ? [] : (validator.errors ?? []);
  if (errors.length > ERRORS_MAX) return hopeless(document, errors);
  const faults = foldErrors(errors);
  const sound = withoutFaults(document, faults) as Draft<PostgresCluster>;
  const known = [...faults.map(({ finding }) => finding), ...checkSpec(sound, others, around)];
  const findings = sortFindings([...known, ...checkWithPostgres(sound, known)]);
  // The cast is safe because a document without errors has passed schema validation.
  const spec = hasErrors(findings) ? null : specOf(document as PostgresCluster, others, around);
  return { spec, document, findings };
}

/** Finds parameters that PostgreSQL would reject, skipping those that already have a finding. */
function checkWithPostgres(
  { spec }: Draft<PostgresCluster>,
  known: readonly Finding[],
): readonly Finding[] {
  const { version, parameters = {} } = spec?.postgres ?? {};
  const given = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value] as const],
  );
  if (version === undefined || given.length === 0) return [];
  const path = 'spec.postgres.parameters';
  return checkForms(path, Object.fromEntries(given), { version, forms: parameterForms() }).filter(
    (finding) => !known.some((other) => other.path === finding.path),
  );
}

const specOf = (document: PostgresCluster, others: readonly OtherCluster[], around: Around): Spec =>
  withDefaults(document, subnetFor(document.metadata.name, others, around));

/** Reports only the first ERRORS_MAX errors, to limit processing time and output. */
function hopeless(document: unknown, errors: readonly ErrorObject[]): Validated {
  const faults = foldErrors(errors.slice(0, ERRORS_MAX)).map(({ finding }) => finding);
  const message = `the file has more than ${ERRORS_MAX} errors`;
  const more = errorAt(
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
 * Rejects a document of a different kind early, because errors about its fields would be
 * meaningless.
 */
function checkKind(document: unknown): Finding | null {
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    const hint = `start the file with \`apiVersion: pgswarm.dev/v1\` and \`kind: ${KIND}\``;
    return errorAt('document', 'the document must be a YAML mapping', hint);
  }
  const { kind } = document as { readonly kind?: unknown };
  if (typeof kind !== 'string' || kind === KIND || nearest(kind, [KIND]) !== null) return null;
  const instead = Object.hasOwn(KINDS_ELSEWHERE, kind) ? KINDS_ELSEWHERE[kind] : undefined;
  if (instead !== undefined)
    return errorAt('kind', `the kind ${kind} is not supported by this version of pgswarm`, instead);
  return errorAt('kind', `unknown kind ${quoted(kind)}`, `use \`kind: ${KIND}\``);
}

/**
 * Returns a copy with every invalid value set to undefined. Values are not deleted, so list items
 * keep their indexes and a mapping with one invalid entry does not appear empty.
 */
function withoutFaults(document: unknown, faults: readonly SchemaFinding[]): unknown {
  const copy = structuredClone(document);
  for (const { place } of faults) {
    let holder: unknown = { document: copy };
    for (const key of ['document', ...place.slice(0, -1)]) {
      holder = isHolder(holder) ? holder[key] : undefined;
    }
    const last = place.at(-1);
    if (last === undefined) return {};
    if (isHolder(holder) && Object.hasOwn(holder, last)) holder[last] = undefined;
  }
  return copy;
}

const isHolder = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;
