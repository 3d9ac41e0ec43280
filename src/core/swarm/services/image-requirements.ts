/** The files that an image needs to run a cluster's data, and the command that looks for them. */
import { type ObservedImageCheck } from '../../model/observation';
import { userParameters } from '../../databases/settings';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { isCollationLibrary, listRequiredCollationLibraries } from './collation-change';

const PROGRAMS = '/usr/lib/postgresql';
/** Swarm reports only the exit status of a task, so the status identifies the missing file. */
const FIRST_STATUS = 10;
const LAST_STATUS = 124;
/** An argument that is not a path names a collation library, which the first file must use. */
const TEST = `case $file in /*) ls -L $file;; *) { getconf GNU_LIBC_VERSION; ldd $1; } | grep -Fw -e $file;; esac`;
const SCRIPT = `IFS=; status=${FIRST_STATUS}; for file; do ${TEST} || exit $status; status=$((status + 1)); done; exec sleep infinity`;
const HEALTH_INTERVAL_NS = 500_000_000;

/**
 * An extension that names its library after its minor version can be updated only on the new image, so
 * any version will do. With TimescaleDB, the whole database needs the installed or the declared version.
 */
function toPatterns(library: string, { databases = [] }: Spec): readonly string[] {
  if (!/^timescaledb-\d/.test(library)) return [library.replace(/-\d+\.[\d.]+$/, '-*')];
  const declared = databases
    .flatMap(({ extensions }) => extensions)
    .filter((each) => each.startsWith('timescaledb='));
  return declared.length === 0 ? [library] : declared.map((each) => each.replace('=', '-'));
}

/** The scripts that install a version, or update from or to it, have that version in their names. */
function listExtensionFiles({ databases = [], postgres }: Spec): readonly string[] {
  if ('extension_control_path' in userParameters(postgres)) return [];
  return [...new Set(databases.flatMap(({ extensions }) => extensions))]
    .map((each) => (each.includes('=') ? `${each.replace('=', '--*')}*.sql` : `${each}.control`))
    .map((file) => `/usr/share/postgresql/${postgres.version}/extension/${file}`);
}

/** The paths are shell patterns. */
export function listRequiredFiles(view: ClusterView): readonly string[] {
  const { spec, servers } = view;
  const preloaded = (userParameters(spec.postgres)['shared_preload_libraries'] ?? '')
    .split(',')
    .flatMap((entry) => /^\s*"?(?:\$libdir\/)?([\w.-]+?)(?:\.so)?"?\s*$/.exec(entry)?.[1] ?? []);
  // A standby that is down or delayed may still report an extension that has been dropped.
  const used = servers
    .filter(({ report, spec: { delayed } }) => report !== null && delayed === undefined)
    .flatMap(({ report }) => report?.contents?.libraries ?? [])
    .flatMap((name) => toPatterns(name, spec));
  const home = `${PROGRAMS}/${spec.postgres.version}`;
  const libraries = [...new Set([...preloaded, ...used])].map((name) => `${home}/lib/${name}.so`);
  const collations = listRequiredCollationLibraries(view);
  return [`${home}/bin/postgres`, ...listExtensionFiles(spec), ...libraries.toSorted()]
    .slice(0, LAST_STATUS - FIRST_STATUS + 1 - collations.length)
    .concat(collations);
}

/** The health check keeps Swarm from reporting the task as running before all files were found. */
export const buildFileCheck = (
  files: readonly string[],
): Readonly<{ Command: readonly string[]; Args: readonly string[]; Healthcheck: object }> => ({
  Command: ['sh', '-c', SCRIPT, 'sh'],
  Args: files,
  Healthcheck: {
    Test: ['CMD-SHELL', 'grep -qsx sleep /proc/[0-9]*/comm'],
    Interval: HEALTH_INTERVAL_NS,
    Retries: 100,
  },
});

type CheckResult = Pick<ObservedImageCheck, 'error' | 'files'>;

/** Returns null unless the check ended because a file was missing. */
export const findMissingFile = ({ error, files = [] }: CheckResult): string | null =>
  files[Number(/non-zero exit \((\d+)\)/.exec(error ?? '')?.[1]) - FIRST_STATUS] ?? null;

export function describeMissingFile(check: CheckResult): string | null {
  const file = findMissingFile(check);
  if (file === null) return null;
  if (isCollationLibrary(file)) return `${file}, the collation library that sorted the indexes`;
  const [version, kind, name = ''] = file.split('/').slice(-3);
  if (kind === 'extension') {
    const extension = name.replace('--*', '=').replace(/\.control$|\*\.sql$/, '');
    return `the extension ${extension} for PostgreSQL ${version}, which spec.databases declares`;
  }
  return kind === 'bin'
    ? `PostgreSQL ${version}, the version of the cluster's data`
    : `the library ${name} for PostgreSQL ${version}, which shared_preload_libraries or an installed extension needs. An extension that is removed from the file stays installed until you run DROP EXTENSION`;
}
