/** Redacts secrets from support bundles, based on field names and text patterns. */

export const REDACTION_PLACEHOLDER = '[hidden]';

/** Names of fields and parameters with secret values. `passfile` is only a path and is kept. */
const SECRET_NAME =
  /pass(?:word|phrase|wd)|secret(?!name|id|s?$)|radiussecrets|token|(?:control|root|private)_?key|conninfo/i;

const NAMES = String.raw`passw(?:or)?d|passphrase(?:_command)?|pass|secrets?|token|(?:secret|access|api|account|encryption|private)[_-]?(?:access[_-]?)?key`;
/** The separator between name and value. Quotes are escaped in JSON nested in a JSON string. */
const EQUALS = String.raw`\\?["']?\s*[=:]\s*`;
/**
 * Value syntaxes. The first matches doubled quotes, as in primary_conninfo = 'password=''x'''. The
 * last matches an unquoted or truncated value.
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
  // libpq, LDAP, environment: password=x, PGPASSWORD: "x", ldapbindpasswd='x', AWS_SECRET_ACCESS_KEY=x
  [new RegExp(`(\\b\\w*(?:${NAMES})${EQUALS})(?:${VALUES})`, 'gi'), `$1${REDACTION_PLACEHOLDER}`],
  // SQL: PASSWORD 'x', PASSWORD $$x$$
  [/(\bpassword\s+)(?:E?'(?:[^']|'')*'|\$(\w*)\$[\s\S]*?\$\2\$)/gi, `$1${REDACTION_PLACEHOLDER}`],
  // Bind parameters in the PostgreSQL log: parameters: $1 = 'x', $2 = '7'
  [
    /(\bparameters: )\$1 = (?:'(?:[^']|'')*'|NULL)(?:, \$\d+ = (?:'(?:[^']|'')*'|NULL))*/gi,
    `$1${REDACTION_PLACEHOLDER}`,
  ],
  // URLs: postgres://user:x@host, http://user:x@proxy. In an HTTP URL, a user name without a
  // password is treated as a token.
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

/** Recursively redacts fields with secret names, and secrets within strings. */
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

/** Only strings are secret. A number is a count, and nested values are checked separately. */
const isSecret = (name: string, value: unknown): boolean =>
  typeof value === 'string' && SECRET_NAME.test(name);
