/**
 * Translates `pg_hba.conf` lines for PgBouncer, which has a different grammar and skips any line
 * that it cannot parse. Each line is parsed as in PostgreSQL (`src/backend/libpq/hba.c`) and
 * written in a form that has the same meaning in PgBouncer (`src/hba.c`).
 */
import { parseHbaLine, textOf, type HbaField } from '../../databases/access/hba-line';

export interface HbaTranslation {
  /**
   * The PgBouncer rules. They never admit a client that PostgreSQL would reject, even if the line
   * is unsupported.
   */
  readonly rules: readonly string[];
  /**
   * A feature that the line uses but PgBouncer does not support; null if the translation is exact.
   */
  readonly unsupported: string | null;
}

/**
 * A translated HBA column. If PgBouncer does not support the original value, `all` is used instead.
 */
interface Column {
  readonly text: string;
  readonly unsupported?: string;
}

const PASSWORD = 'scram-sha-256';
const DATABASE_KEYWORDS = ['all', 'sameuser', 'replication'];
/**
 * The ranges that replace the address keyword `all`, which PgBouncer does not support before
 * version 1.23.
 */
const ALL_ADDRESSES = ['0.0.0.0/0', '::/0'];

export function translateHbaForPgBouncer(line: string): HbaTranslation {
  const { databases, users, ...parsed } = parseHbaLine(line);
  const type = parsed.type.replace('hostnogssenc', 'host');
  // Clients of an endpoint use neither Unix-domain sockets nor GSSAPI encryption.
  if (['', 'local', 'hostgssenc'].includes(type)) return { rules: [], unsupported: null };
  const address: Column =
    parsed.address === null
      ? unsupportedColumn('addresses other than IP ranges and "all"')
      : { text: parsed.address };
  const method = parsed.method.map(textOf).join(' ');
  const [database, user] = [databaseColumn(databases), userColumn(users)];
  const rulesWith = (action: string): readonly string[] =>
    (address.text === 'all' ? ALL_ADDRESSES : [address.text]).map(
      (range) => `${type} ${database.text} ${user.text} ${range} ${action}`,
    );
  const unsupported =
    database.unsupported ?? user.unsupported ?? address.unsupported ?? unsupportedMethod(method);
  if (unsupported === null) return { rules: rulesWith(method), unsupported };
  // Validation rejects unsupported lines, but an earlier version may have stored one. Fail closed.
  return { rules: method === PASSWORD ? [] : rulesWith('reject'), unsupported };
}

const unsupportedColumn = (unsupported: string): Column => ({ text: 'all', unsupported });

const databaseColumn = (tokens: HbaField): Column =>
  tokens.some(({ text, isQuoted }) => !isQuoted && ['samerole', 'samegroup'].includes(text))
    ? unsupportedColumn('samerole')
    : nameColumn(tokens, DATABASE_KEYWORDS);

const userColumn = (tokens: HbaField): Column =>
  tokens.some(({ text, isQuoted }) => !isQuoted && text.startsWith('+'))
    ? unsupportedColumn('role membership (+)')
    : nameColumn(tokens, ['all']);

/**
 * Translates the database or user column. Every name is quoted, because PgBouncer recognizes
 * database keywords even in the user column.
 */
function nameColumn(tokens: HbaField, keywords: readonly string[]): Column {
  if (tokens.some(({ text }) => text.startsWith('/'))) {
    return unsupportedColumn('regular expressions');
  }
  const names = tokens.map(({ text, isQuoted }) =>
    !isQuoted && keywords.includes(text) ? text : `"${text.replaceAll('"', '""')}"`,
  );
  return { text: names.join(',') };
}

function unsupportedMethod(method: string): string | null {
  const [name = '', ...options] = method.split(' ');
  if (name !== PASSWORD && name !== 'reject') return `the ${name} authentication method`;
  return options.length === 0 ? null : 'authentication options';
}
