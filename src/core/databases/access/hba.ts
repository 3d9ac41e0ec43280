/**
 * Validates user-supplied `pg_hba.conf` lines (manual: "The pg_hba.conf File"). Detects syntax
 * errors, which make PostgreSQL reject the whole file, and insecure authentication methods.
 */
import {
  createFieldError,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import { type SpecDraft } from '../../model/spec/draft';
import { REPLICATION_ROLE } from '../../base/names';
import { isIpAddress } from './hba-address';
import { listAdmittingMethods } from './hba-admission';
import {
  methodOf,
  parseHbaFields,
  parseHbaLine,
  sourceOf,
  textOf,
  type HbaLine,
  type HbaToken,
} from './hba-line';

const TYPES = ['local', 'host', 'hostssl', 'hostnossl', 'hostgssenc', 'hostnogssenc'];
const STRONG = ['scram-sha-256', 'reject', 'peer', 'gss', 'ldap', 'radius', 'pam', 'ident', 'cert'];

/** Authentication methods that are always rejected, each mapped to the reason. */
const WEAK: Readonly<Record<string, string>> = {
  trust: 'allows anyone who can reach the port to log in without a password',
  password: 'sends the password in clear text',
  md5: 'uses hashes that an attacker can use in place of the password',
};

/** Authentication methods that are unsafe without TLS, each mapped to the reason. */
const EXPOSED: Readonly<Record<string, string>> = {
  ident: 'trusts the client host, whose address can be spoofed without TLS',
  ldap: 'sends the password in clear text, which can be intercepted without TLS',
  radius: 'sends the password in clear text, which can be intercepted without TLS',
  pam: 'sends the password in clear text, which can be intercepted without TLS',
};

/** Methods that need certain connection types, each mapped to the prefix of these types. */
const SUPPORTED_TYPES: Readonly<Record<string, string>> = {
  peer: 'local',
  gss: 'host',
  cert: 'hostssl',
};

const FORMAT_HINT =
  'use the format TYPE DATABASE USER ADDRESS METHOD, such as: host app app 10.1.0.0/16 scram-sha-256';
const SCRAM = 'use scram-sha-256';

export function checkHba(
  path: string,
  lines: readonly (string | undefined)[],
  { owner, database, version }: NonNullable<SpecDraft['postgres']> = {},
): ValidationFinding[] {
  const catchAll = lines.findIndex((line) => line !== undefined && isCatchAll(line));
  const findings = lines.flatMap((line, index) => {
    if (line === undefined) return [];
    const at = `${path}[${index}]`;
    if ((version ?? 0) >= 19 && methodOf(parseHbaLine(line)) === 'radius') {
      return [createFieldError(at, 'PostgreSQL 19 has removed radius authentication', SCRAM)];
    }
    const found = checkLine(at, line);
    return found.length > 0 ? found : checkOrder(at, line, { index, catchAll });
  });
  const known = lines.filter((line) => line !== undefined);
  if (findings.length > 0 || known.length === 0 || known.length < lines.length) return findings;
  if (owner === undefined || database === undefined) return [];
  if (listAdmittingMethods(known, owner, database).length > 0) return [];
  const message = `no line admits the owner ${quoteForMessage(owner)} to the database ${quoteForMessage(database)}`;
  return [createFieldWarning(path, message, 'add a line, unless applications use other roles')];
}

/** Whether the line is a catch-all for network connections. */
function isCatchAll(line: string): boolean {
  const { type, databases, users, address } = parseHbaLine(line);
  return (
    type === 'host' &&
    sourceOf(databases) === 'all' &&
    sourceOf(users) === 'all' &&
    address === 'all'
  );
}

/**
 * Warns about lines that follow a catch-all and can therefore never match, and about a first line
 * that rejects every connection.
 */
function checkOrder(
  at: string,
  line: string,
  { index, catchAll }: { readonly index: number; readonly catchAll: number },
): ValidationFinding[] {
  const parsed = parseHbaLine(line);
  if (catchAll === -1 || parsed.type === 'local') return [];
  if (index > catchAll) {
    const message = `this line never matches: line ${catchAll + 1} matches every connection, and the first match wins`;
    return [createFieldWarning(at, message, 'move this line above the catch-all line')];
  }
  if (index !== 0 || catchAll !== 0 || methodOf(parsed) !== 'reject') return [];
  const message =
    'this line rejects every client because it comes first and matches every connection';
  return [createFieldWarning(at, message, 'put the lines that allow connections above this line')];
}

function checkLine(at: string, line: string): ValidationFinding[] {
  // eslint-disable-next-line no-control-regex -- matches control characters deliberately
  if (/[\u0000-\u0008\u000a-\u001f\u007f]/.test(line) || line.trimEnd().endsWith('\\')) {
    const message =
      'a rule must not contain line breaks or other control characters, and must not end with a backslash';
    return [createFieldError(at, message, 'write each rule as a separate list item')];
  }
  const tokens = parseHbaFields(line).flat();
  if (tokens.length === 0) return [createFieldError(at, 'this line contains no rule', FORMAT_HINT)];
  if (tokens.some(isUnterminated)) {
    return [createFieldError(at, 'unterminated quoted string', 'add the closing double quote')];
  }
  if (tokens.some(isFileReference)) {
    const message =
      'file references with @ are not allowed, because the file is not part of the spec';
    return [createFieldError(at, message, 'list the names directly, separated by commas')];
  }
  return checkRule(at, parseHbaLine(line));
}

const isUnterminated = ({ source }: HbaToken): boolean => source.split('"').length % 2 === 0;

const isFileReference = ({ text, isQuoted }: HbaToken): boolean =>
  !isQuoted && text.startsWith('@');

function checkRule(at: string, line: HbaLine): ValidationFinding[] {
  const { type, users } = line;
  if (type.startsWith('include')) {
    const message =
      'include directives are not allowed, because the included file could differ between servers';
    return [createFieldError(at, message, 'list the rules directly in the cluster file')];
  }
  if (!TYPES.includes(type)) {
    return [
      createFieldError(
        at,
        `invalid connection type ${quoteForMessage(type)}`,
        `use one of ${TYPES.join(', ')}`,
      ),
    ];
  }
  if (users.length === 0) {
    return [createFieldError(at, 'the line has too few fields', FORMAT_HINT)];
  }
  if (type === 'local') return checkMethod(at, line);
  return [...checkShadowedRule(at, line), ...checkAddress(at, line)];
}

/** Roles whose network access is controlled only by pgswarm. */
const INTERNAL_ROLES: readonly string[] = ['postgres', REPLICATION_ROLE];

/** Warns about lines shadowed by pgswarm's own rules, which come first (`renderHba`). */
function checkShadowedRule(at: string, { databases, users }: HbaLine): ValidationFinding[] {
  if (sourceOf(databases) === 'replication') {
    const message =
      "this line never matches: physical replication is restricted to this cluster's standbys, because other clients could impersonate a synchronous standby";
    const hint =
      'remove this line; use `spec.backup` for backups, or specify a database name for logical replication';
    return [createFieldWarning(at, message, hint)];
  }
  if (!users.every(({ text }) => INTERNAL_ROLES.includes(text))) return [];
  const message = `this line never matches: clients cannot log in as ${sourceOf(users)} over the network`;
  return [createFieldWarning(at, message, 'create a separate role for these clients')];
}

function checkAddress(at: string, line: HbaLine): ValidationFinding[] {
  const [address, netmask = ''] = line.addressFields.map(textOf);
  if (address === undefined) {
    return [createFieldError(at, 'the address and authentication method are missing', FORMAT_HINT)];
  }
  if (line.address !== null || isHost(address)) return checkMethod(at, line);
  if (isIpAddress(address) && !isIpAddress(netmask)) {
    const message = `the address ${quoteForMessage(address)} has no prefix length`;
    const hint = `use ${address}/${address.includes(':') ? 128 : 32} to match a single address`;
    return [createFieldError(at, message, hint)];
  }
  const message = `invalid address ${quoteForMessage(line.addressFields.map(textOf).join(' '))}`;
  const hint = 'use "all", "samenet", a host name, or a range such as 10.1.0.0/16';
  return [createFieldError(at, message, hint)];
}

function checkMethod(at: string, line: HbaLine): ValidationFinding[] {
  if (line.method.length === 0) {
    return [createFieldError(at, 'the authentication method is missing', FORMAT_HINT)];
  }
  const method = methodOf(line);
  const weakness = Object.hasOwn(WEAK, method) ? WEAK[method] : undefined;
  if (weakness !== undefined) {
    return [createFieldError(at, `${method} authentication ${weakness}`, SCRAM)];
  }
  if (!STRONG.includes(method)) {
    return [
      createFieldError(at, `invalid authentication method ${quoteForMessage(method)}`, SCRAM),
    ];
  }
  const supported = SUPPORTED_TYPES[method];
  if (supported !== undefined && !line.type.startsWith(supported)) {
    const message = `${method} authentication is only supported for ${supported} connections`;
    return [createFieldError(at, message, SCRAM)];
  }
  const options = line.method.slice(1).flat();
  const stray = options.find(({ text }) => !/^[^=]+=/.test(text));
  if (stray !== undefined) {
    const message = `invalid authentication option ${quoteForMessage(stray.source)}`;
    return [createFieldError(at, message, 'use the format name=value')];
  }
  return checkTlsRequirement(at, line.type, method);
}

function checkTlsRequirement(at: string, type: string, method: string): ValidationFinding[] {
  const exposed = Object.hasOwn(EXPOSED, method) ? EXPOSED[method] : undefined;
  if (exposed !== undefined && type !== 'local' && type !== 'hostssl') {
    return [
      createFieldWarning(
        at,
        `${method} authentication ${exposed}`,
        'change the connection type to hostssl, or the method to scram-sha-256',
      ),
    ];
  }
  if (method !== 'cert') return [];
  const message =
    'no client can log in with this rule, because client certificates are not supported';
  return [createFieldWarning(at, message, 'use hostssl and scram-sha-256')];
}

/**
 * Matches a host name, a domain suffix (`.example.com`), or the keywords all, samehost and samenet.
 */
const isHost = (text: string): boolean =>
  /^\.?[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9])?$/.test(text) && !/^[\d.]+$/.test(text);
