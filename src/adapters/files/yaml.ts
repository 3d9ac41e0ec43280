/** Parses YAML with limits on file size, nesting depth and alias expansion. */
import { CORE_SCHEMA, loadAll, mergeTag, Schema, YAMLException } from 'js-yaml';
import {
  createFieldError,
  quoteForMessage,
  type ValidationFinding,
} from '../../core/model/spec/findings';
import { preserveStringScalars } from './preserve-strings';
import { diagnoseYamlError } from './yaml-errors';

/** The maximum size of a cluster file. Larger files would not fit in the Swarm store. */
export const MAX_YAML_FILE_BYTES = 1024 * 1024;
const DEPTH_MAX = 50;
/**
 * The maximum number of YAML aliases. A limit is needed because each alias can add up to DEPTH_MAX
 * levels of nesting.
 */
const ALIASES_MAX = 100;
/**
 * The maximum document size after alias expansion. Each value and each character counts as one
 * unit.
 */
const EXPANDED_MAX = 1_000_000;

const BOUNDS = { maxDepth: DEPTH_MAX, maxAliases: ALIASES_MAX };
/** The YAML core schema, extended with merge keys (`<<: *other`) as used in Compose files. */
const SCHEMA = new Schema([...CORE_SCHEMA.tags, mergeTag]);

export interface YamlParseResult {
  /** The parsed document, or undefined if reading or parsing failed. */
  readonly document: unknown;
  readonly findings: readonly ValidationFinding[];
}

const problem = (path: string, message: string, hint: string): YamlParseResult => ({
  document: undefined,
  findings: [createFieldError(path, message, hint)],
});

export const fileTooLargeResult = (sourceName: string): YamlParseResult =>
  problem(
    sourceName,
    'the file is larger than 1 MB',
    'check that this is the right file; cluster files are usually much smaller',
  );

/**
 * Parses exactly one YAML document. `sourceName` is the file name (or `stdin`) to show in error
 * messages.
 */
export function parseYaml(text: string, sourceName: string): YamlParseResult {
  if (text.length > MAX_YAML_FILE_BYTES) return fileTooLargeResult(sourceName);
  let documents: unknown[];
  try {
    documents = loadAll(text, { ...BOUNDS, schema: SCHEMA });
  } catch (error) {
    return syntaxErrorResult(error, text, sourceName);
  }
  // Ignore the empty documents produced by a trailing `---` or a comment before the first `---`.
  const [document, ...more] = documents.filter((found) => found !== null && found !== undefined);
  if (document === undefined) {
    return problem(
      sourceName,
      'the file is empty',
      'define a PostgresCluster; see examples/ for sample files',
    );
  }
  if (more.length > 0) {
    const message = `the file contains ${more.length + 1} YAML documents, but only one is allowed`;
    return problem(sourceName, message, 'put each cluster in a separate file');
  }
  if (isTooLarge(document)) {
    return problem(
      sourceName,
      'the document is too large after expanding YAML aliases',
      'replace the aliases with explicit values',
    );
  }
  if (typeof document !== 'object' || Array.isArray(document)) {
    const kind = Array.isArray(document) ? 'a list' : 'a single value';
    return problem(
      sourceName,
      `the file must contain a YAML mapping, but contains ${kind}`,
      'start the file with `apiVersion: pgswarm.dev/v1` and `kind: PostgresCluster`',
    );
  }
  preserveStringScalars(document, text, BOUNDS);
  return { document, findings: [] };
}

function syntaxErrorResult(error: unknown, text: string, sourceName: string): YamlParseResult {
  const reason = error instanceof YAMLException ? error.reason : String(error);
  const mark = error instanceof YAMLException ? error.mark : undefined;
  if (mark === undefined) {
    return problem(sourceName, `invalid YAML: ${reason}`, 'fix the syntax error');
  }
  const lines = text.split(/\r\n|\r|\n/);
  const cause = diagnoseYamlError(lines, mark.line);
  const { line: number, column } = cause ?? mark;
  const path = `${sourceName}:${number + 1}:${column + 1}`;
  if (cause !== null) return problem(path, `invalid YAML: ${cause.message}`, cause.hint);
  const line = lines[mark.line] ?? '';
  const hint =
    line.trim() === ''
      ? 'check the preceding lines'
      : `check this line: ${quoteForMessage(line.trim())}`;
  return problem(path, `invalid YAML: ${reason}`, hint);
}

/**
 * Whether the document exceeds the size limit after alias expansion. Counting stops at the limit,
 * because aliases can be cyclic.
 */
function isTooLarge(document: unknown): boolean {
  const open: unknown[] = [document];
  let size = 0;
  while (open.length > 0) {
    const value = open.pop();
    size += typeof value === 'string' ? value.length + 1 : 1;
    if (typeof value === 'object' && value !== null) {
      const entries = Object.entries(value as Readonly<Record<string, unknown>>);
      for (const [key, item] of entries) {
        size += key.length;
        open.push(item);
      }
    }
    if (size > EXPANDED_MAX) return true;
  }
  return false;
}
