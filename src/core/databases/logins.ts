/**
 * Password rotation without downtime. A PostgreSQL role has only one password, so rotations
 * alternate between two logins, `web` and `web_2`. Both work until the rotation is finished.
 * Sessions of `web_2` act as `web` (`ALTER ROLE … SET role`), so object ownership is unaffected.
 */
import {
  quoteSqlIdentifier,
  buildResetRoleSettingStatement,
  buildRoleSettingStatement,
  type ObservedRole,
} from './declared';
import { type LoginRotation, type LoginRotations } from '../postgres/types';

const SECOND = '_2';
/**
 * Custom settings stored on each login role. They record its base role and the number of the
 * rotation that last set its password.
 */
export const BASE_ROLE_SETTING = 'pgswarm.login_of';
export const ROTATION_NUMBER_SETTING = 'pgswarm.login_number';
/**
 * `on` if a second login was set to NOLOGIN because its base role is NOLOGIN, and otherwise `off`.
 * Absent on logins that were created before 0.3.0.
 */
const BLOCKED_SETTING = 'pgswarm.login_blocked';

export const secondLoginName = (role: string): string => `${role}${SECOND}`;

const nameOf = (role: string, number: number): string =>
  number % 2 === 0 ? role : secondLoginName(role);

/** The user name that clients should currently use. */
export const loginName = (role: string, login: LoginRotation | undefined): string =>
  nameOf(role, login?.number ?? 0);

export interface LoginChange {
  readonly statements: readonly string[];
  /**
   * A problem that prevents the password rotation and requires user action; null if there is none.
   */
  readonly problem: string | null;
}

const NOTHING: LoginChange = { statements: [], problem: null };

/**
 * Plans the statements for a password rotation, which must run in one transaction. `verifier`
 * returns the SCRAM verifier for the new password and is called only if the password has to be set.
 */
export function planLoginChange(
  role: string,
  login: LoginRotation,
  {
    observed,
    verifier,
  }: { readonly observed: readonly ObservedRole[]; readonly verifier: () => string },
): LoginChange {
  const find = (name: string): ObservedRole | undefined =>
    observed.find((each) => each.name === name);
  const base = find(role);
  if (base === undefined) return NOTHING;
  const [present, former] = [
    nameOf(role, login.number),
    nameOf(role, Math.max(login.number - 1, 0)),
  ];
  const taken = [present, former].find((name) => name !== role && isForeign(find(name), role));
  if (taken !== undefined) {
    const problem = `could not rotate the password for ${role}: an unrelated role named ${taken} already exists. Rename or drop that role`;
    return { statements: [], problem };
  }
  return {
    statements: [
      ...enableLoginStatements(base, login.number, find(present), verifier),
      ...(login.isOverlapping || former === present
        ? overlapStatements(base, find(former))
        : disableLoginStatements(role, former, find(former))),
    ],
    problem: null,
  };
}

const isForeign = (observed: ObservedRole | undefined, role: string): boolean =>
  observed !== undefined && valueOf(observed, BASE_ROLE_SETTING) !== role;

const valueOf = ({ settings }: ObservedRole, name: string): string | undefined =>
  settings.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1);

function enableLoginStatements(
  base: ObservedRole,
  number: number,
  observed: ObservedRole | undefined,
  verifier: () => string,
): readonly string[] {
  const role = base.name;
  const name = nameOf(role, number);
  const isSecond = name !== role;
  const isNew =
    observed === undefined || valueOf(observed, ROTATION_NUMBER_SETTING) !== String(number);
  return [
    ...(observed === undefined
      ? [`create role ${quoteSqlIdentifier(name)} in role ${quoteSqlIdentifier(role)}`]
      : []),
    ...(isSecond ? syncSettingStatements(base, name, observed) : []),
    ...(isNew
      ? [
          `alter role ${quoteSqlIdentifier(name)} ${isSecond ? 'login ' : ''}password '${verifier()}'`,
          buildRoleSettingStatement(name, ROTATION_NUMBER_SETTING, String(number)),
        ]
      : []),
    ...(isSecond ? changedAttributes(base, observed) : []).map(
      (attribute) => `alter role ${quoteSqlIdentifier(name)} ${attribute}`,
    ),
    ...(isSecond ? syncLoginStatements(base, name, isNew ? undefined : observed) : []),
  ];
}

/**
 * Applies the base role's NOLOGIN to the second login. A login that a user has disabled directly
 * stays disabled. `login` is undefined if the same transaction enables the login.
 *
 * Before 0.3.0, NOLOGIN could be used to retire only the base role's password. An existing second
 * login therefore follows the attribute only after the base role has been seen with LOGIN.
 */
function syncLoginStatements(
  base: ObservedRole,
  name: string,
  login: ObservedRole | undefined,
): readonly string[] {
  const alter = `alter role ${quoteSqlIdentifier(name)}`;
  const blocked = login === undefined ? undefined : valueOf(login, BLOCKED_SETTING);
  if (base.canLogin) {
    if (blocked === 'off') return [];
    const mark = buildRoleSettingStatement(name, BLOCKED_SETTING, 'off');
    return blocked === 'on' ? [`${alter} login`, mark] : [mark];
  }
  if (login !== undefined && (!login.canLogin || blocked === undefined)) return [];
  return buildSecondLoginLockStatements(name);
}

/** Disables a second login until its base role can log in again. */
export const buildSecondLoginLockStatements = (name: string): readonly string[] => [
  `alter role ${quoteSqlIdentifier(name)} nologin`,
  buildRoleSettingStatement(name, BLOCKED_SETTING, 'on'),
];

/**
 * Keeps the previous login's settings in sync with the base role, because clients can use that
 * login until the rotation is finished.
 */
const overlapStatements = (
  base: ObservedRole,
  previous: ObservedRole | undefined,
): readonly string[] =>
  previous === undefined || previous.name === base.name
    ? []
    : [
        ...syncSettingStatements(base, previous.name, previous),
        ...syncLoginStatements(base, previous.name, previous),
      ];

/**
 * Mirrors the base role's settings on the second login, because a session loads only the settings
 * of the role that logged in. Settings that the base role lacks are reset.
 */
function syncSettingStatements(
  base: ObservedRole,
  name: string,
  login: ObservedRole | undefined,
): readonly string[] {
  const own = [
    ...base.settings.filter((each) => !isInternal(each)),
    `role=${base.name}`,
    `${BASE_ROLE_SETTING}=${base.name}`,
  ];
  const [wanted, present] = [base, login].map(
    (each) => new Map(Object.entries(each?.databaseSettings ?? {})),
  );
  const databases = new Set([...(wanted?.keys() ?? []), ...(present?.keys() ?? [])]);
  return [
    ...mirrorSettings(name, own, login?.settings),
    ...[...databases].flatMap((database) =>
      mirrorSettings(name, wanted?.get(database), present?.get(database), database),
    ),
  ];
}

const isInternal = (setting: string): boolean => setting.startsWith('pgswarm.');

function mirrorSettings(
  name: string,
  wanted: readonly string[] = [],
  present: readonly string[] = [],
  database?: string,
): readonly string[] {
  const current = new Map(present.map(splitSetting));
  const desired = new Map(wanted.map(splitSetting));
  return [
    ...[...current.keys()]
      .filter((setting) => !desired.has(setting) && !isInternal(setting))
      .map((setting) => buildResetRoleSettingStatement(name, setting, database)),
    ...[...desired]
      .filter(([setting, value]) => current.get(setting) !== value)
      .map(([setting, value]) => buildRoleSettingStatement(name, setting, value, database)),
  ];
}

/**
 * Returns the attributes that must be copied from the base role to the second login. PostgreSQL
 * checks them at login, before the session switches to the base role.
 */
function changedAttributes(base: ObservedRole, login: ObservedRole | undefined): readonly string[] {
  const { connectionLimit, canReplicate = false } = base;
  const replication = canReplicate ? 'replication' : 'noreplication';
  return [
    ...(login?.connectionLimit === connectionLimit ? [] : [`connection limit ${connectionLimit}`]),
    ...((login?.canReplicate ?? false) === canReplicate ? [] : [replication]),
  ];
}

/** Disables password login. Existing sessions are unaffected. */
function disableLoginStatements(
  role: string,
  name: string,
  observed: ObservedRole | undefined,
): readonly string[] {
  if (
    observed === undefined ||
    valueOf(observed, ROTATION_NUMBER_SETTING) === LOGIN_DISABLED_MARKER
  ) {
    return [];
  }
  return [
    `alter role ${quoteSqlIdentifier(name)} password null`,
    buildRoleSettingStatement(name, ROTATION_NUMBER_SETTING, LOGIN_DISABLED_MARKER),
    // Record that pgswarm removed the password, so that the removal is not mistaken for a manual
    // change. The marker is stored in the database so that copies of the data include it too.
    ...(name === role
      ? [buildRoleSettingStatement(name, 'pgswarm.verifier', LOGIN_DISABLED_MARKER)]
      : []),
  ];
}

export const LOGIN_DISABLED_MARKER = 'closed';

function splitSetting(setting: string): readonly [string, string] {
  const end = setting.indexOf('=');
  return [setting.slice(0, end), setting.slice(end + 1)];
}

export interface RoleWithVerifier extends ObservedRole {
  readonly verifier: string | null;
}

/**
 * The second login must be a member of the role. The login's settings alone do not prove the
 * relationship, because any role can change its own settings.
 */
export function findSecondLogin<Role extends ObservedRole>(
  { name }: ObservedRole,
  roles: readonly Role[],
): Role | undefined {
  const wanted = secondLoginName(name);
  const second = roles.find((each) => each.name === wanted);
  return second?.memberOf.includes(name) === true && !isForeign(second, name) ? second : undefined;
}

/** Pairs each role whose password has been rotated with its second login. */
function findLoginPairs(
  roles: readonly RoleWithVerifier[],
): readonly (readonly [RoleWithVerifier, RoleWithVerifier])[] {
  const seconds = roles.filter((role) => valueOf(role, BASE_ROLE_SETTING) !== undefined);
  return roles.flatMap((base) => {
    const second = findSecondLogin(base, seconds);
    return second === undefined ? [] : [[base, second] as const];
  });
}

/**
 * Reconstructs each role's password rotation state from the rotation numbers stored on its logins.
 */
export function detectExistingPasswordRotations(
  roles: readonly RoleWithVerifier[],
): LoginRotations {
  const numberOf = (login: ObservedRole, parity: number): number => {
    const number = Number(valueOf(login, ROTATION_NUMBER_SETTING));
    return Number.isSafeInteger(number) && number % 2 === parity ? number : 0;
  };
  return Object.fromEntries(
    findLoginPairs(roles).flatMap(([base, second]) => {
      const number = Math.max(numberOf(base, 0), numberOf(second, 1));
      const former = number % 2 === 0 ? second : base;
      return number === 0
        ? []
        : [[base.name, { number, isOverlapping: former.verifier !== null }] as const];
    }),
  );
}

/**
 * Returns the rotations in `found` whose numbers are higher than the recorded ones, and the entry
 * of a new owner that has not been recorded yet.
 */
export const selectLaterRotations = (
  found: LoginRotations,
  recorded: LoginRotations,
): LoginRotations =>
  Object.fromEntries(
    Object.entries(found).filter(([role, { number }]) =>
      Object.hasOwn(recorded, role) ? number > (recorded[role]?.number ?? 0) : number === 0,
    ),
  );

/**
 * Returns statements that remove stale rotation markers, which would make a later rotation or
 * revocation appear to be complete. A marker is stale if it was copied from another cluster, or if
 * it marks a login as disabled although an earlier pgswarm version has since set a password on it.
 */
export function planRotationMarkerCleanup(
  roles: readonly RoleWithVerifier[],
  { logins, isInheriting }: { readonly logins: LoginRotations; readonly isInheriting: boolean },
): readonly string[] {
  return findLoginPairs(roles).flatMap((pair) =>
    pair
      .filter((login) => {
        const marker = valueOf(login, ROTATION_NUMBER_SETTING);
        return isInheriting
          ? marker === LOGIN_DISABLED_MARKER && login.verifier !== null
          : marker !== undefined && !Object.hasOwn(logins, pair[0].name);
      })
      .map(({ name }) => buildResetRoleSettingStatement(name, ROTATION_NUMBER_SETTING)),
  );
}
