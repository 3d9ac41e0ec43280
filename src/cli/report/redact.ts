/** Redacts secrets from support bundles, based on field names and text patterns. */

export const REDACTION_PLACEHOLDER = '[hidden]';

/**
 * Matches the names of fields and parameters that hold secrets. `passfile` is not redacted, because
 * its value is only a path.
 */
const SECRET_NAME =
  /pass(?:word|phrase|wd)|secret(?!name|id|s?$)|radiussecrets|token|(?:control|root|private)_?key|conninfo/i;

const NAMES = String.raw`passw(?:or)?d|passphrase(?:_command)?|pass|secrets?|token|(?:secret|access|api|account|encryption|private)[_-]?(?:access[_-]?)?key`;
/**
 * Matches the separator between a name and its value. The optional backslash handles the escaped
 * quotes of JSON that is embedded in a JSON string.
 */
const EQUALS = String.raw`\\?["']?\s*[=:]\s*`;
/**
 * Patterns for the ways a value can be quoted. The first matches doubled quotes, as in
 * primary_conninfo = 'password=''x'''. The last matches an unquoted or truncated value.
 */
const VALUES = [
  String.raw`''[^']+''`,
  String.raw`'(?:[^'\\]|\\.|'')*'`,
  String.raw`\\"(?:[^"\\]|\\(?!"))*\\"`,
  String.raw`"(?:[^"\\]|\\.)*"`,
  String.raw`["']?[^\s,;&"'}\\]+`,
].join('|');

/** Patterns and replacements for free text. `$1` preserves the text before the secret. */
const SECRET_TEXT: readonly (readonly [RegExp, string])[] = [
  // Matches secrets in libpq settings, LDAP options and environment variables, such as password=x,
  // PGPASSWORD: "x", ldapbindpasswd='x' and AWS_SECRET_ACCESS_KEY=x.
  [new RegExp(`(\\b\\w*(?:${NAMES})${EQUALS})(?:${VALUES})`, 'gi'), `$1${REDACTION_PLACEHOLDER}`],
  // Matches passwords in SQL statements, such as PASSWORD 'x' and PASSWORD $$x$$.
  [/(\bpassword\s+)(?:E?'(?:[^']|'')*'|\$(\w*)\$[\s\S]*?\$\2\$)/gi, `$1${REDACTION_PLACEHOLDER}`],
  // Matches bind parameters in the PostgreSQL log, such as `parameters: $1 = 'x', $2 = '7'`.
  [
    /(\bparameters: )\$1 = (?:'(?:[^']|'')*'|NULL)(?:, \$\d+ = (?:'(?:[^']|'')*'|NULL))*/gi,
    `$1${REDACTION_PLACEHOLDER}`,
  ],
  // Matches credentials in URLs, such as postgres://user:x@host and http://user:x@proxy. In an HTTP
  // URL, a user name without a password is treated as a token.
  [/(\b[a-z][a-z+.-]*:\/\/[^\s:/@]*:)(?!\d{1,5}\/)[^\s"']+(?=@)/gi, `$1${REDACTION_PLACEHOLDER}`],
  [/(\bhttps?:\/\/)[^\s:/@"']+(?=@)/gi, `$1${REDACTION_PLACEHOLDER}`],
  [/(\bauthorization\\?["']?\s*[=:]\s*\\?["']?\w+\s+)[^\s"'\\]+/gi, `$1${REDACTION_PLACEHOLDER}`],
  [/\b(?:gh[a-z]_|github_pat_|glpat-)[\w-]{16,}/g, REDACTION_PLACEHOLDER],
  [/SCRAM-SHA-256\$[^\s"']+/g, REDACTION_PLACEHOLDER],
  [/\bmd5[0-9a-f]{32}\b/g, REDACTION_PLACEHOLDER],
  [/-----BEGIN ([A-Z ]*PRIVATE KEY)-----[\s\S]*?(?:-----END \1-----|$)/g, REDACTION_PLACEHOLDER],
];

/** Redacts everything that matches a pattern, and every occurrence of the `known` secrets. */
export function redactText(text: string, known: readonly string[]): string {
  const hidden = known
    .filter((secret) => secret !== '')
    .reduce((rest, secret) => rest.replaceAll(secret, REDACTION_PLACEHOLDER), text);
  return SECRET_TEXT.reduce((rest, [pattern, by]) => rest.replaceAll(pattern, by), hidden);
}

/**
 * Recursively redacts the values of fields whose names indicate a secret, as well as secrets
 * embedded in strings.
 */
export function redactValue(value: unknown, known: readonly string[]): unknown {
  if (typeof value === 'string') return redactText(value, known);
  if (Array.isArray(value)) return value.map((each) => redactValue(each, known));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [
      name,
      isSecret(name, each) ? REDACTION_PLACEHOLDER : redactValue(each, known),
    ]),
  );
}

/**
 * Whether a field holds a secret. Only strings qualify, because numeric fields hold counts and the
 * caller redacts nested objects recursively.
 */
const isSecret = (name: string, value: unknown): boolean =>
  typeof value === 'string' && SECRET_NAME.test(name);
