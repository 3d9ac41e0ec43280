/** A validation error or warning, with a location, a message and a hint. */
export interface ValidationFinding {
  /** A field path such as `spec.servers[1].port`, or a file name with line and column. */
  readonly path: string;
  /** An error causes the whole document to be rejected. A warning is advisory. */
  readonly severity: 'error' | 'warning';
  readonly message: string;
  /** How to fix the problem. */
  readonly hint: string;
}

export const createFieldError = (
  path: string,
  message: string,
  hint: string,
): ValidationFinding => ({
  path,
  severity: 'error',
  message,
  hint,
});

export const createFieldWarning = (
  path: string,
  message: string,
  hint: string,
): ValidationFinding => ({
  path,
  severity: 'warning',
  message,
  hint,
});

export const hasErrors = (findings: readonly ValidationFinding[]): boolean =>
  findings.some((finding) => finding.severity === 'error');

/** Sorts by severity (errors first) and path, and removes duplicates. */
export function sortFindings(findings: readonly ValidationFinding[]): ValidationFinding[] {
  const rank = { error: 0, warning: 1 };
  const seen = new Set<string>();
  return [...findings]
    .sort(
      (a, b) =>
        rank[a.severity] - rank[b.severity] ||
        a.path.localeCompare(b.path, 'en', { numeric: true }) ||
        a.message.localeCompare(b.message, 'en'),
    )
    .filter((finding) => {
      const key = `${finding.path}\n${finding.message}`;
      return !seen.has(key) && seen.add(key);
    });
}

/** Formats findings as plain text, two lines each. */
export function formatFindings(findings: readonly ValidationFinding[]): string {
  return findings
    .map(({ severity, path, message, hint }) => `${severity}: ${path}: ${message}\n  → ${hint}`)
    .join('\n');
}

/** Appends a field to a path, as in `spec.network` or `parameters["not a name"]`. */
export function fieldPath(parent: string, name: string): string {
  if (!/^[A-Za-z_][A-Za-z0-9_-]*$/.test(name)) return `${parent}[${JSON.stringify(name)}]`;
  return parent === '' ? name : `${parent}.${name}`;
}

/** Quotes, escapes and truncates user input for use in a message. */
export function quoteForMessage(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}
