/**
 * Provides user-friendly explanations for common YAML syntax errors. The parser only reports where
 * it stopped, which may be the line after the mistake.
 */
import { quoteForMessage } from '../../core/model/spec/findings';

export interface YamlDiagnosis {
  /** Line and column are zero-based. */
  readonly line: number;
  readonly column: number;
  readonly message: string;
  readonly hint: string;
}

type LineCheck = (line: string) => Omit<YamlDiagnosis, 'line'> | null;

/** Matches `name: value`, optionally as the first field of a list item. */
const FIELD = /^(?<before>\s*(?:- +)*(?<name>[\w."'-]+):[ \t]+)(?<value>\S.*)$/;
/** Characters that look like a space but are not whitespace in YAML. */
const SPACE = /[\u00a0\u1680\u2000-\u200b\u202f\u205f\u3000]/;
/** Matches a field with no space after the colon, but not a URL such as `tcp://…`. */
const NO_SPACE = /^(?<before>\s*(?:- +)*(?<name>[A-Za-z_][\w.-]*):)(?<value>[^\s:/].*)$/;
const RESERVED = /^[@`%*]/;
const QUOTED_PART = /^(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*')\s*[^\s#]/;

const inQuotes = (value: string): string => `'${value.trimEnd().replaceAll("'", "''")}'`;
const replacementHint = (text: string): string => `change the field to ${quoteForMessage(text)}`;

const checkUnicodeSpace: LineCheck = (line) => {
  const column = line.search(SPACE);
  if (column === -1 || /^\s*#/.test(line)) return null;
  const code = line.charCodeAt(column).toString(16).toUpperCase().padStart(4, '0');
  const message = `the line contains a Unicode space character (U+${code}) that YAML does not treat as whitespace`;
  return { column, message, hint: 'replace the character with an ordinary space' };
};

const checkSpaceAfterColon: LineCheck = (line) => {
  const { before, name, value } = NO_SPACE.exec(line)?.groups ?? {};
  if (before === undefined || name === undefined || value === undefined) return null;
  const message = `a space is missing after "${name}:"`;
  return { column: before.length, message, hint: replacementHint(`${name}: ${value.trimEnd()}`) };
};

const checkQuoting: LineCheck = (line) => {
  const { before, name, value } = FIELD.exec(line)?.groups ?? {};
  if (before === undefined || name === undefined || value === undefined) return null;
  const hint = replacementHint(`${name}: ${inQuotes(value)}`);
  if (RESERVED.test(value)) {
    const message = `a value that begins with ${value.charAt(0)} must be quoted`;
    return { column: before.length, message, hint };
  }
  if (!QUOTED_PART.test(value)) return null;
  const message =
    'unexpected text after the closing quotation mark; the entire value must be quoted';
  return { column: before.length, message, hint };
};

/**
 * Explains a YAML syntax error, or returns null if the cause is not recognized. `at` is the
 * zero-based line number reported by the parser.
 */
export function diagnoseYamlError(lines: readonly string[], at: number): YamlDiagnosis | null {
  const before = lines.findLastIndex((line, index) => index < at && /^\s*[^\s#]/.test(line));
  const checks: readonly (readonly [number, LineCheck])[] = [
    [at, checkUnicodeSpace],
    [before, checkUnicodeSpace],
    [at, checkQuoting],
    [before, checkSpaceAfterColon],
    [at, checkSpaceAfterColon],
  ];
  for (const [line, check] of checks) {
    const cause = check(lines[line] ?? '');
    if (cause !== null) return { line, ...cause };
  }
  return null;
}
