/** Configures the operator service's variables, secrets and webhook port for a Git repository. */
import { isSsh, parseGitSettings, WEBHOOK_PORT } from '../git/settings';
import { listen, portChosen } from './listening';
import {
  environmentOf,
  keep,
  mounted,
  portIn,
  variable,
  variableIn,
  withContainer,
  type Change,
  type ServiceSpec,
} from './service-spec';

/**
 * An omitted option is unchanged, false disables a feature, and true enables it with its default.
 */
export interface GitChoices {
  readonly git?: string | false;
  readonly gitBranch?: string;
  readonly gitPath?: string;
  readonly gitPoll?: string;
  readonly gitWebhook?: number | boolean;
  readonly gitStatus?: string | false;
}

/** Swarm secret IDs by name. */
export type Secrets = Readonly<Record<string, string>>;

/** Maps each file variable to the secret that provides the file. */
const GIT_SECRETS = {
  PGSWARM_GIT_TOKEN_FILE: 'pgswarm-git-token',
  PGSWARM_GIT_SSH_KEY_FILE: 'pgswarm-git-key',
  PGSWARM_GIT_KNOWN_HOSTS_FILE: 'pgswarm-git-known-hosts',
  PGSWARM_GIT_WEBHOOK_SECRET_FILE: 'pgswarm-git-webhook',
  PGSWARM_GIT_STATUS_HEADER_FILE: 'pgswarm-git-status',
} as const;
type GitFile = keyof typeof GIT_SECRETS;

export const REPOSITORY = 'PGSWARM_GIT_REPOSITORY';
export const HOOK = 'PGSWARM_GIT_WEBHOOK_PORT';
export const HOOK_FILE: GitFile = 'PGSWARM_GIT_WEBHOOK_SECRET_FILE';
const STATUS = 'PGSWARM_GIT_STATUS_URL';
const STATUS_FILE = 'PGSWARM_GIT_STATUS_HEADER_FILE';
const TOKEN: readonly GitFile[] = ['PGSWARM_GIT_TOKEN_FILE'];
const KEYS: readonly GitFile[] = ['PGSWARM_GIT_SSH_KEY_FILE', 'PGSWARM_GIT_KNOWN_HOSTS_FILE'];

export function gitChanges(choices: GitChoices, secrets: Secrets): readonly Change[] {
  if (choices.git === false) return [webhook(false, secrets), forget];
  return [
    ...repository(choices.git, secrets),
    variable('PGSWARM_GIT_BRANCH', choices.gitBranch),
    variable('PGSWARM_GIT_PATH', choices.gitPath),
    variable('PGSWARM_GIT_POLL', choices.gitPoll),
    webhook(choices.gitWebhook, secrets),
    ...status(choices.gitStatus, secrets),
  ];
}

/**
 * Sets the repository and mounts its credentials if they exist: a token, or an SSH key and known
 * hosts.
 */
function repository(address: string | undefined, secrets: Secrets): readonly Change[] {
  if (address === undefined) return [];
  const needed = isSsh(address) ? KEYS : /^https:/.test(address) ? TOKEN : [];
  const others = [...TOKEN, ...KEYS].filter((file) => !needed.includes(file));
  return [
    variable(REPOSITORY, address),
    ...needed.map((file) => withSecret(file, secrets)),
    ...others.map(withoutSecret),
  ];
}

function webhook(chosen: GitChoices['gitWebhook'], secrets: Secrets): Change {
  if (chosen === undefined) return keep;
  return (spec) => {
    const isOn = variableIn(spec, HOOK_FILE) !== null;
    const before = isOn ? (portIn(spec, HOOK) ?? WEBHOOK_PORT) : null;
    const port = portChosen(chosen, before, WEBHOOK_PORT);
    const secret = port === null ? withoutSecret(HOOK_FILE) : withSecret(HOOK_FILE, secrets);
    const listening = listen(HOOK, before, port)(secret(spec));
    return port === WEBHOOK_PORT ? variable(HOOK, null)(listening) : listening;
  };
}

function status(url: string | false | undefined, secrets: Secrets): readonly Change[] {
  if (url === undefined) return [];
  if (url === false) return [variable(STATUS, null), withoutSecret(STATUS_FILE)];
  return [variable(STATUS, url), withSecret(STATUS_FILE, secrets)];
}

/** Removes all repository settings, including those set through a stack file. */
const forget: Change = (spec) => {
  const files = Object.keys(GIT_SECRETS) as GitFile[];
  const without = files.reduce((each, file) => withoutSecret(file)(each), spec);
  const names = environmentOf(without).map(([name]) => name);
  return names
    .filter((name) => name.startsWith('PGSWARM_GIT_') && name !== 'PGSWARM_GIT_CACHE')
    .reduce((each, name) => variable(name, null)(each), without);
};

const FOLDER = '/run/secrets/';

/**
 * Mounts the default secret, unless it does not exist or the user has already configured a file.
 */
function withSecret(file: GitFile, secrets: Secrets): Change {
  const name = GIT_SECRETS[file];
  const id = secrets[name];
  if (id === undefined) return keep;
  return (spec) =>
    variableIn(spec, file) === null
      ? variable(file, `${FOLDER}${name}`)(mounted(spec, name, id, 0o444))
      : spec;
}

function withoutSecret(file: GitFile): Change {
  return (spec) => {
    const path = variableIn(spec, file);
    if (path === null) return spec;
    const { Secrets: all } = spec.TaskTemplate.ContainerSpec;
    const left = (all ?? []).filter(({ File: at }) => `${FOLDER}${at?.Name ?? ''}` !== path);
    return variable(file, null)(withContainer(spec, { Secrets: left }));
  };
}

// ── validation ───────────────────────────────────────────────────────────────────────────────

/** Returns why the Git configuration is invalid, or null if it is valid. */
export function gitProblem(spec: ServiceSpec, choices: GitChoices): string | null {
  const { git: address, gitWebhook, gitBranch, gitPath, gitPoll, gitStatus } = choices;
  const given = [address, gitBranch, gitPath, gitPoll, gitWebhook, gitStatus];
  if (given.every((each) => each === undefined || each === false)) return null;
  const missing = missingSecret(spec, choices);
  if (missing !== null) return missing;
  const parsed = parseGitSettings(Object.fromEntries(environmentOf(spec)));
  if (parsed.kind === 'none') return 'No Git repository is configured. Specify one with --git.';
  return parsed.kind === 'problem' ? `${parsed.message}.` : null;
}

/**
 * Commands that create the mandatory secrets. The token is optional because public repositories do
 * not need one.
 */
const HOW_TO_MAKE: Readonly<Partial<Record<GitFile, string>>> = {
  PGSWARM_GIT_WEBHOOK_SECRET_FILE:
    'openssl rand -hex 32 | docker secret create pgswarm-git-webhook -',
  PGSWARM_GIT_SSH_KEY_FILE: 'docker secret create pgswarm-git-key FILE',
  PGSWARM_GIT_KNOWN_HOSTS_FILE: 'ssh-keyscan HOST | docker secret create pgswarm-git-known-hosts -',
};

/**
 * Required secrets are already mounted if they exist, so an unset variable means that the secret is
 * missing.
 */
function missingSecret(spec: ServiceSpec, { git, gitWebhook }: GitChoices): string | null {
  const needed: readonly GitFile[] = [
    ...(typeof git === 'string' && isSsh(git) ? KEYS : []),
    ...(gitWebhook === undefined || gitWebhook === false ? [] : [HOOK_FILE]),
  ];
  const missing = needed.find((file) => variableIn(spec, file) === null);
  if (missing === undefined) return null;
  return `Docker secret ${GIT_SECRETS[missing]} does not exist. Create it first: ${HOW_TO_MAKE[missing] ?? ''}`;
}
