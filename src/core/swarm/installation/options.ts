/**
 * Applies installation options to the operator service, which is the only place they are stored.
 * Only the given options change. Everything else, including manual changes, is preserved.
 */
import { DEFAULT_WEBHOOK_PORT } from './git-settings';
import { stripImageDigest, withDefaultImageTag } from '../services/image-name';
import { METRICS_PORT, OPERATOR_PORT, WEB_UI_PORT } from '../../base/names';
import { IMAGE_LABEL } from './initial-service';
import {
  buildGitServiceEdits,
  readGitOptions,
  validateGitOptions,
  WEBHOOK_PORT_VARIABLE,
  WEBHOOK_SECRET_FILE_VARIABLE,
  GIT_REPOSITORY_VARIABLE,
  type GitOpsOptions,
  listGitSecretNames,
} from './git';
import { findPublishedPort, setPublishedPort } from './published-ports';
import { listRegistryLogins } from './registries';
import {
  noopServiceEdit,
  getEnvPort,
  readEnvOptions,
  setEnvVariable,
  getEnvVariable,
  withContainerSpec,
  type ServiceSpecEdit,
  type Platform,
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
 * Installation options. Omitting an option keeps its current value, `false` disables the feature,
 * and `true` enables it with the default value.
 */
export interface InstallationOptions extends GitOpsOptions {
  readonly image?: ResolvedImage;
  /** A number also publishes that port. `true` leaves a published port as it is. */
  readonly page?: number | boolean;
  /** The salt for web UI links. Changing it revokes all existing links. */
  readonly pageSalt?: string;
  /** The Docker secret that lists the receivers of notifications. */
  readonly notify?: string | false;
  readonly watch?: string | false;
  readonly metricsPort?: string;
  /**
   * The allowed image patterns, or `any`. For the other allowlists, `any` restores the default.
   */
  readonly allowImages?: string;
  readonly allowSources?: string;
  readonly allowSecrets?: string;
  readonly allowNetworks?: string;
  readonly allowSuperuser?: string;
  readonly logLevel?: string;
  readonly moveSwarmLead?: boolean;
}

export interface ResolvedImage {
  /** The image name as the user wrote it. */
  readonly name: string;
  /**
   * The digest-pinned image from the registry, or null if each node must resolve the image name
   * itself.
   */
  readonly pinned: { readonly image: string; readonly platforms: readonly Platform[] } | null;
}

export type OperatorServiceResult =
  | { readonly kind: 'service'; readonly spec: ServiceSpec }
  | { readonly kind: 'problem'; readonly message: string };

const NOTIFY_FILE = 'PGSWARM_NOTIFY_FILE';
/** `pgswarm psql` runs as a different user in the same container, and must not read the URLs. */
const NOTIFY_FILE_MODE = 0o400;
const METRICS = 'PGSWARM_METRICS_PORT';
const LOG_LEVEL = 'PGSWARM_LOG_LEVEL';
const MOVE_LEAD = 'PGSWARM_MOVE_SWARM_LEAD';
const IMAGES = 'PGSWARM_ALLOW_IMAGES';
const SOURCES = 'PGSWARM_ALLOW_SOURCES';
const SECRETS = 'PGSWARM_ALLOW_SECRETS';
const NETWORKS = 'PGSWARM_ALLOW_NETWORKS';
const SUPERUSER = 'PGSWARM_ALLOW_SUPERUSER';

const allowed = (patterns: string | undefined): string | null | undefined =>
  patterns === 'any' ? null : patterns;

const flag = (chosen: boolean | undefined): string | null | undefined =>
  chosen === undefined ? undefined : chosen ? 'on' : null;

/** Applies the options to the existing service spec and returns the desired spec. */
export function applyInstallationOptions(
  before: ServiceSpec,
  choices: InstallationOptions,
  secrets: SecretIdsByName,
): OperatorServiceResult {
  const notify = choices.notify === false ? undefined : choices.notify;
  const changes = [
    image(choices.image),
    page(choices.page),
    setEnvVariable(SALT, choices.pageSalt),
    ...buildGitServiceEdits(choices, secrets),
    choices.notify === false
      ? withoutSecret(NOTIFY_FILE)
      : replaceSecret(NOTIFY_FILE, notify, secrets, NOTIFY_FILE_MODE),
    watch(choices.watch),
    setEnvVariable(METRICS, choices.metricsPort),
    setEnvVariable(LOG_LEVEL, choices.logLevel),
    setEnvVariable(MOVE_LEAD, flag(choices.moveSwarmLead)),
    setEnvVariable(IMAGES, choices.allowImages === 'any' ? '*' : choices.allowImages),
    setEnvVariable(SOURCES, allowed(choices.allowSources)),
    setEnvVariable(SECRETS, allowed(choices.allowSecrets)),
    setEnvVariable(NETWORKS, allowed(choices.allowNetworks)),
    setEnvVariable(SUPERUSER, allowed(choices.allowSuperuser)),
  ];
  const spec = changes.reduce((each, change) => change(each), before);
  const message =
    validateWatchDirectory(choices) ??
    validateGitOptions(spec, choices) ??
    checkSecretMounted(spec, NOTIFY_FILE, notify) ??
    portProblem(spec);
  return message === null ? { kind: 'service', spec } : { kind: 'problem', message };
}

function image(chosen: ResolvedImage | undefined): ServiceSpecEdit {
  if (chosen === undefined) return noopServiceEdit;
  const { name, pinned } = chosen;
  return (spec) => {
    const { ContainerSpec: container, Placement: placement } = spec.TaskTemplate;
    // If the registry did not provide a digest and the image name is unchanged, keep the previously
    // resolved digest.
    if (pinned === null && stripImageDigest(container.Image) === withDefaultImageTag(name)) {
      return spec;
    }
    const { Platforms: _, ...rest } = placement ?? {};
    const platforms = pinned?.platforms ?? [];
    const template = {
      ...spec.TaskTemplate,
      ContainerSpec: { ...container, Image: pinned?.image ?? withDefaultImageTag(name) },
      Placement: platforms.length === 0 ? rest : { ...rest, Platforms: platforms },
    };
    return { ...spec, Labels: { ...spec.Labels, [IMAGE_LABEL]: name }, TaskTemplate: template };
  };
}

const PAGE = 'PGSWARM_PAGE_PORT';
const SALT = 'PGSWARM_PAGE_SALT';

function page(chosen: InstallationOptions['page']): ServiceSpecEdit {
  if (chosen === undefined) return noopServiceEdit;
  return (spec) => {
    const before = getEnvPort(spec, PAGE);
    const salt = getEnvVariable(spec, SALT) ?? '';
    // Keep a non-empty salt, so that revoked links remain invalid if the web UI is re-enabled.
    const salted = setEnvVariable(SALT, chosen === false && salt === '' ? null : salt)(spec);
    if (chosen === true) return setEnvVariable(PAGE, String(before ?? WEB_UI_PORT))(salted);
    const port = chosen === false ? null : chosen;
    const published = findPublishedPort(spec, before) === null ? null : before;
    const edited = setPublishedPort(PAGE, published, port)(salted);
    return setEnvVariable(PAGE, port === null ? null : String(port))(edited);
  };
}

const WATCH = 'PGSWARM_WATCH';

function watch(folder: string | false | undefined): ServiceSpecEdit {
  if (folder === undefined) return noopServiceEdit;
  return (spec) => {
    const before = getEnvVariable(spec, WATCH);
    if (before === (folder === false ? null : folder)) return spec;
    const { Mounts: mounts } = spec.TaskTemplate.ContainerSpec;
    const others = (mounts ?? []).filter(
      ({ Target: target }) => target !== before && target !== folder,
    );
    const own = { Type: 'bind', Source: String(folder), Target: String(folder), ReadOnly: true };
    const Mounts = folder === false ? others : [...others, own];
    return setEnvVariable(
      WATCH,
      folder === false ? null : folder,
    )(withContainerSpec(spec, { Mounts }));
  };
}

// ── validation ───────────────────────────────────────────────────────────────────────────────

function validateWatchDirectory({ watch: folder }: InstallationOptions): string | null {
  if (folder === undefined || folder === false || folder.startsWith('/')) return null;
  return `${folder} is not an absolute path. Specify a directory that exists on every manager, such as /etc/pgswarm/clusters.`;
}

/**
 * Detects two listeners on the same container port, which would otherwise fail only after startup.
 */
function portProblem(spec: ServiceSpec): string | null {
  const hasHook = getEnvVariable(spec, WEBHOOK_SECRET_FILE_VARIABLE) !== null;
  const ports = [
    ['the operator API', OPERATOR_PORT],
    ['metrics', getEnvPort(spec, METRICS)],
    ['the web UI', getEnvPort(spec, PAGE)],
    [
      'the webhook',
      hasHook ? (getEnvPort(spec, WEBHOOK_PORT_VARIABLE) ?? DEFAULT_WEBHOOK_PORT) : null,
    ],
  ] as const;
  const taken = new Map<number, string>();
  for (const [what, port] of ports) {
    if (port === null) continue;
    const other = taken.get(port);
    if (other !== undefined) {
      return `Port ${port} cannot be used for both ${other} and ${what}. Choose a different port.`;
    }
    taken.set(port, what);
  }
  return null;
}

// ── summary ──────────────────────────────────────────────────────────────────────────────────

/** Returns the options that reproduce the service's configuration, except for the image. */
export function readInstallationOptions(spec: ServiceSpec): Omit<InstallationOptions, 'image'> {
  const port = getEnvPort(spec, PAGE);
  const notify = findMountedSecret(spec, NOTIFY_FILE);
  return {
    ...readGitOptions(spec),
    ...(notify === null ? {} : { notify }),
    ...readEnvOptions(spec, {
      watch: WATCH,
      metricsPort: METRICS,
      logLevel: LOG_LEVEL,
      allowImages: IMAGES,
      allowSources: SOURCES,
      allowSecrets: SECRETS,
      allowNetworks: NETWORKS,
      allowSuperuser: SUPERUSER,
    }),
    ...(port === null ? {} : { page: findPublishedPort(spec, port) === null ? true : port }),
    ...(getEnvVariable(spec, MOVE_LEAD) === 'on' ? { moveSwarmLead: true } : {}),
  };
}

/** Lists the secrets that those options need, with their paths in the operator's container. */
export function listOperatorSecrets(
  spec: ServiceSpec,
): readonly (readonly [name: string, path: string])[] {
  const names = {
    ...listGitSecretNames(spec),
    [NOTIFY_FILE]: findMountedSecret(spec, NOTIFY_FILE),
  };
  return Object.entries(names).flatMap(([variable, name]) => {
    const path = getEnvVariable(spec, variable) ?? '';
    return name === null || path === '' ? [] : [[name, path] as const];
  });
}

/** Summarizes the current options as label and value pairs. */
export function summarizeInstallationOptions(
  spec: ServiceSpec,
): readonly (readonly [string, string])[] {
  const port = (name: string): string | null => {
    const value = getEnvVariable(spec, name) ?? '';
    return value === '' ? null : `port ${value}`;
  };
  const isTunneled = readInstallationOptions(spec).page === true;
  const metrics = getEnvVariable(spec, METRICS) ?? String(METRICS_PORT);
  const repository = getEnvVariable(spec, GIT_REPOSITORY_VARIABLE) ?? '';
  const from = [
    getEnvVariable(spec, 'PGSWARM_GIT_BRANCH'),
    getEnvVariable(spec, 'PGSWARM_GIT_PATH'),
  ];
  const hasHook = getEnvVariable(spec, WEBHOOK_SECRET_FILE_VARIABLE) !== null;
  return [
    ['image', stripImageDigest(spec.TaskTemplate.ContainerSpec.Image)],
    ['registry logins', listRegistryLogins(spec).join(', ') || 'none'],
    ['web UI', isTunneled ? 'through a tunnel' : (port(PAGE) ?? 'off')],
    ['Git', repository === '' ? 'off' : [repository, ...from.filter((each) => each)].join(' ')],
    ['webhook', hasHook ? (port(WEBHOOK_PORT_VARIABLE) ?? `port ${DEFAULT_WEBHOOK_PORT}`) : 'off'],
    ['folder', getEnvVariable(spec, WATCH) ?? 'none'],
    ['metrics', metrics === 'off' ? 'off' : `port ${metrics}`],
    ['log level', getEnvVariable(spec, LOG_LEVEL) ?? 'info'],
    ...(getEnvVariable(spec, MOVE_LEAD) === null
      ? []
      : [['Swarm leader', 'kept off nodes that host a primary'] as const]),
    ...[
      ['notifications', findMountedSecret(spec, NOTIFY_FILE)] as const,
      ['allowed images', getEnvVariable(spec, IMAGES)] as const,
      ['allowed sources', getEnvVariable(spec, SOURCES)] as const,
      ['allowed secrets', getEnvVariable(spec, SECRETS)] as const,
      ['allowed networks', getEnvVariable(spec, NETWORKS)] as const,
      ['superuser allowed for', getEnvVariable(spec, SUPERUSER)] as const,
    ].flatMap(([what, patterns]) => (patterns === null ? [] : [[what, patterns] as const])),
  ];
}
