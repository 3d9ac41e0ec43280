/** Configures the operator service's variables, secrets and webhook port for a Git repository. */
import { isSshRepository, parseGitSettings, DEFAULT_WEBHOOK_PORT } from './git-settings';
import { setPublishedPort } from './published-ports';
import {
  getServiceEnvironment,
  noopServiceEdit,
  getEnvPort,
  readEnvOptions,
  setEnvVariable,
  getEnvVariable,
  type ServiceSpecEdit,
  type ServiceSpec,
} from './service-spec';
import {
  checkSecretMounted,
  findMountedSecret,
  replaceSecret,
  withoutSecret,
  type SecretIdsByName,
} from './secret-files';

/**
 * Git options. Omitting an option keeps its current value, `false` disables the feature, and `true`
 * enables it with the default value.
 */
export interface GitOpsOptions {
  readonly git?: string | false;
  readonly gitBranch?: string;
  readonly gitPath?: string;
  readonly gitPoll?: string;
  readonly gitWebhook?: number | boolean;
  readonly gitStatus?: string | false;
  /** The names of the Docker secrets that replace the default ones. */
  readonly gitToken?: string;
  readonly gitKey?: string;
  readonly gitCa?: string;
}

/** Maps each `_FILE` environment variable to the secret that provides the file. */
const GIT_SECRETS = {
  PGSWARM_GIT_TOKEN_FILE: 'pgswarm-git-token',
  PGSWARM_GIT_SSH_KEY_FILE: 'pgswarm-git-key',
  PGSWARM_GIT_KNOWN_HOSTS_FILE: 'pgswarm-git-known-hosts',
  PGSWARM_GIT_CA_FILE: 'pgswarm-git-ca',
  PGSWARM_GIT_WEBHOOK_SECRET_FILE: 'pgswarm-git-webhook',
  PGSWARM_GIT_STATUS_HEADER_FILE: 'pgswarm-git-status',
} as const;
type GitFile = keyof typeof GIT_SECRETS;

export const GIT_REPOSITORY_VARIABLE = 'PGSWARM_GIT_REPOSITORY';
export const WEBHOOK_PORT_VARIABLE = 'PGSWARM_GIT_WEBHOOK_PORT';
export const WEBHOOK_SECRET_FILE_VARIABLE: GitFile = 'PGSWARM_GIT_WEBHOOK_SECRET_FILE';
const STATUS = 'PGSWARM_GIT_STATUS_URL';
const STATUS_FILE = 'PGSWARM_GIT_STATUS_HEADER_FILE';
const TOKEN: readonly GitFile[] = ['PGSWARM_GIT_TOKEN_FILE'];
const KEYS: readonly GitFile[] = ['PGSWARM_GIT_SSH_KEY_FILE', 'PGSWARM_GIT_KNOWN_HOSTS_FILE'];
const CA_FILE = 'PGSWARM_GIT_CA_FILE';

/** The options that select a secret. Docker cannot change a secret, so a new one replaces it. */
const SECRET_OPTIONS = [
  ['gitToken', 'PGSWARM_GIT_TOKEN_FILE'],
  ['gitKey', 'PGSWARM_GIT_SSH_KEY_FILE'],
  ['gitCa', CA_FILE],
] as const;

export function buildGitServiceEdits(
  choices: GitOpsOptions,
  secrets: SecretIdsByName,
): readonly ServiceSpecEdit[] {
  if (choices.git === false) return [webhook(false, secrets), removeGitSettings];
  return [
    ...repository(choices.git, secrets),
    setEnvVariable('PGSWARM_GIT_BRANCH', choices.gitBranch),
    setEnvVariable('PGSWARM_GIT_PATH', choices.gitPath),
    setEnvVariable('PGSWARM_GIT_POLL', choices.gitPoll),
    webhook(choices.gitWebhook, secrets),
    ...status(choices.gitStatus, secrets),
    ...SECRET_OPTIONS.map(([option, file]) => replaceSecret(file, choices[option], secrets)),
  ];
}

/** Returns the options that reproduce the service's Git configuration. */
export function readGitOptions(spec: ServiceSpec): GitOpsOptions {
  const variables = readEnvOptions(spec, {
    git: GIT_REPOSITORY_VARIABLE,
    gitBranch: 'PGSWARM_GIT_BRANCH',
    gitPath: 'PGSWARM_GIT_PATH',
    gitPoll: 'PGSWARM_GIT_POLL',
    gitStatus: STATUS,
  });
  if (variables.git === undefined) return {};
  const replaced = SECRET_OPTIONS.flatMap(([option, file]) => {
    const name = findMountedSecret(spec, file);
    return name === null || name === GIT_SECRETS[file] ? [] : [[option, name] as const];
  });
  const options = { ...variables, ...Object.fromEntries(replaced) };
  if (getEnvVariable(spec, WEBHOOK_SECRET_FILE_VARIABLE) === null) return options;
  return { ...options, gitWebhook: getEnvPort(spec, WEBHOOK_PORT_VARIABLE) ?? true };
}

/** Maps each variable to the name under which the options from `readGitOptions` expect its secret. */
export const listGitSecretNames = (spec: ServiceSpec): Readonly<Record<string, string>> => ({
  ...GIT_SECRETS,
  ...Object.fromEntries(
    SECRET_OPTIONS.map(([, file]) => [file, findMountedSecret(spec, file) ?? GIT_SECRETS[file]]),
  ),
});

/**
 * Sets the repository and mounts its credentials if they exist: a token, or an SSH key and known
 * hosts.
 */
function repository(
  address: string | undefined,
  secrets: SecretIdsByName,
): readonly ServiceSpecEdit[] {
  if (address === undefined) return [];
  const needed = isSshRepository(address) ? KEYS : /^https:/.test(address) ? TOKEN : [];
  const others = [...TOKEN, ...KEYS].filter((file) => !needed.includes(file));
  return [
    setEnvVariable(GIT_REPOSITORY_VARIABLE, address),
    ...needed.map((file) => withSecret(file, secrets)),
    ...others.map(withoutSecret),
    withSecret(CA_FILE, secrets),
  ];
}

function webhook(chosen: GitOpsOptions['gitWebhook'], secrets: SecretIdsByName): ServiceSpecEdit {
  if (chosen === undefined) return noopServiceEdit;
  return (spec) => {
    const isOn = getEnvVariable(spec, WEBHOOK_SECRET_FILE_VARIABLE) !== null;
    const before = isOn ? (getEnvPort(spec, WEBHOOK_PORT_VARIABLE) ?? DEFAULT_WEBHOOK_PORT) : null;
    const port =
      chosen === true ? (before ?? DEFAULT_WEBHOOK_PORT) : chosen === false ? null : chosen;
    const secret =
      port === null
        ? withoutSecret(WEBHOOK_SECRET_FILE_VARIABLE)
        : withSecret(WEBHOOK_SECRET_FILE_VARIABLE, secrets);
    const listening = setPublishedPort(WEBHOOK_PORT_VARIABLE, before, port)(secret(spec));
    return port === DEFAULT_WEBHOOK_PORT
      ? setEnvVariable(WEBHOOK_PORT_VARIABLE, null)(listening)
      : listening;
  };
}

function status(
  url: string | false | undefined,
  secrets: SecretIdsByName,
): readonly ServiceSpecEdit[] {
  if (url === undefined) return [];
  if (url === false) return [setEnvVariable(STATUS, null), withoutSecret(STATUS_FILE)];
  return [setEnvVariable(STATUS, url), withSecret(STATUS_FILE, secrets)];
}

/** Removes all repository settings, including those set through a stack file. */
const removeGitSettings: ServiceSpecEdit = (spec) => {
  const files = Object.keys(GIT_SECRETS) as GitFile[];
  const without = files.reduce((each, file) => withoutSecret(file)(each), spec);
  const names = getServiceEnvironment(without).map(([name]) => name);
  return names
    .filter((name) => name.startsWith('PGSWARM_GIT_') && name !== 'PGSWARM_GIT_CACHE')
    .reduce((each, name) => setEnvVariable(name, null)(each), without);
};

/**
 * Mounts the default secret for the environment variable `file`, and points the variable at it.
 * Does nothing if the secret does not exist or the variable is already set.
 */
function withSecret(file: GitFile, secrets: SecretIdsByName): ServiceSpecEdit {
  const mount = replaceSecret(file, GIT_SECRETS[file], secrets);
  return (spec) => (getEnvVariable(spec, file) === null ? mount(spec) : spec);
}

// ── validation ───────────────────────────────────────────────────────────────────────────────

/** Returns an error message if the Git configuration is invalid, or null if it is valid. */
export function validateGitOptions(spec: ServiceSpec, choices: GitOpsOptions): string | null {
  const { git: address, gitWebhook, gitBranch, gitPath, gitPoll, gitStatus } = choices;
  const named = SECRET_OPTIONS.map(([option]) => choices[option]);
  const values = [address, gitBranch, gitPath, gitPoll, gitWebhook, gitStatus, ...named];
  if (values.every((each) => each === undefined || each === false)) return null;
  for (const [option, file] of SECRET_OPTIONS) {
    const problem = checkSecretMounted(spec, file, choices[option]);
    if (problem !== null) return problem;
  }
  const missing = missingSecret(spec, choices);
  if (missing !== null) return missing;
  const parsed = parseGitSettings(Object.fromEntries(getServiceEnvironment(spec)));
  if (parsed.kind === 'none') return 'No Git repository is configured. Specify one with --git.';
  return parsed.kind === 'problem' ? `${parsed.message}.` : null;
}

/**
 * Commands that create the mandatory secrets. The token is optional because public repositories do
 * not need one.
 */
const SECRET_CREATION_COMMANDS: Readonly<Partial<Record<GitFile, string>>> = {
  PGSWARM_GIT_WEBHOOK_SECRET_FILE:
    'openssl rand -hex 32 | tee /dev/stderr | docker secret create pgswarm-git-webhook -',
  PGSWARM_GIT_SSH_KEY_FILE: 'docker secret create pgswarm-git-key FILE',
  PGSWARM_GIT_KNOWN_HOSTS_FILE: 'ssh-keyscan HOST | docker secret create pgswarm-git-known-hosts -',
};

/**
 * Checks that the required secrets exist. All existing secrets have been mounted by this point, so
 * an unset variable indicates a missing secret.
 */
function missingSecret(spec: ServiceSpec, { git, gitWebhook }: GitOpsOptions): string | null {
  const needed: readonly GitFile[] = [
    ...(typeof git === 'string' && isSshRepository(git) ? KEYS : []),
    ...(gitWebhook === undefined || gitWebhook === false ? [] : [WEBHOOK_SECRET_FILE_VARIABLE]),
  ];
  const missing = needed.find((file) => getEnvVariable(spec, file) === null);
  if (missing === undefined) return null;
  return `Docker secret ${GIT_SECRETS[missing]} does not exist. Create it first: ${SECRET_CREATION_COMMANDS[missing] ?? ''}`;
}
