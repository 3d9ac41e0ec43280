/** Finds and parses the pgswarm files among a repository's YAML files. */
import { setImmediate as others } from 'node:timers/promises';
import { OperatingError } from '../../core/base/errors';
import { type GitFile } from '../../core/reconcile/git/follow';
import { createFieldError, type ValidationFinding } from '../../core/model/spec/findings';
import { decodeDocument } from '../files/documents';
import { LINK_MODE, type GitRepository, type GitTreeEntry } from './repository';
import { decodeText } from '../../core/base/text';

/** A parsed pgswarm file. */
export interface ParsedGitFile extends GitFile {
  readonly mode: string;
  /** The source text, or null if the file is too large or is not UTF-8. */
  readonly text: string | null;
  /** The parsed document, or undefined if the file could not be parsed. */
  readonly document: unknown;
  readonly findings: readonly ValidationFinding[];
}

type Content = Pick<ParsedGitFile, 'cluster' | 'text' | 'document' | 'findings'>;

/** Text files containing none of these strings are skipped without parsing. */
const MARKERS = ['pgswarm.dev/', 'PostgresCluster'];
/**
 * The number of files to process before yielding to the event loop, so that the operator leader can
 * keep granting leases. The loop also yields after every file that it parses, because a file can be
 * as large as 1 MB.
 */
const FILES_PER_YIELD = 25;
/** The maximum combined size of all pgswarm files, which is enough for thousands of clusters. */
const TEXT_BYTES_MAX = 16 * 1024 ** 2;

/** Caches parsed files, which is safe because blobs are immutable. */
export class GitFileCache {
  readonly #repository: GitRepository;
  /** The cached file contents. A null entry means that the file is unrelated to pgswarm. */
  #cache = new Map<string, Content | null>();

  constructor(repository: GitRepository) {
    this.#repository = repository;
  }

  /**
   * Returns the pgswarm files in the commit `head`. `ours` holds the paths of the files that define
   * existing clusters. Those files are parsed even if they contain none of the strings in MARKERS.
   */
  async at(
    head: string,
    ours: ReadonlySet<string>,
    signal: AbortSignal,
  ): Promise<readonly ParsedGitFile[]> {
    const entries = (await this.#repository.files(head, signal)).filter(
      ({ mode, path }) => mode !== LINK_MODE || ours.has(path),
    );
    await this.#read(entries, ours, signal);
    return entries.flatMap((entry): ParsedGitFile[] => {
      const content = this.#cache.get(cacheKey(entry, ours));
      return content == null ? [] : [{ ...entry, ...content }];
    });
  }

  async #read(
    entries: readonly GitTreeEntry[],
    ours: ReadonlySet<string>,
    signal: AbortSignal,
  ): Promise<void> {
    const wanted = new Map(entries.map((entry) => [cacheKey(entry, ours), entry]));
    // Evict entries that are no longer in the tree.
    const kept = [...this.#cache].filter(([key]) => wanted.has(key));
    this.#cache = new Map(kept);
    const missing = [...wanted].filter(([key]) => !this.#cache.has(key));
    const marked = new Map<string, Buffer | null>();
    let bytes = 0;
    const blobs = [...new Set(missing.map(([, { blob }]) => blob))];
    const forced = new Set(
      missing.flatMap(([, entry]) => (ours.has(entry.path) ? entry.blob : [])),
    );
    await this.#repository.read(
      blobs,
      (blob, content) => {
        if (!mayBeOurs(content) && !forced.has(blob)) return;
        bytes += content?.length ?? 0;
        if (bytes <= TEXT_BYTES_MAX) marked.set(blob, content);
      },
      signal,
    );
    // A blob can appear at several paths and is cached once per path, so count each occurrence.
    const known = kept.reduce((sum, [, content]) => sum + (content?.text?.length ?? 0), 0);
    const all = missing.reduce((sum, [, { blob }]) => sum + (marked.get(blob)?.length ?? 0), known);
    if (Math.max(bytes, all) > TEXT_BYTES_MAX) throw sizeLimitError();
    for (const [index, [key, entry]] of missing.entries()) {
      const content = marked.get(entry.blob);
      this.#cache.set(key, content === undefined ? null : parseContent(entry, content, ours));
      if (content !== undefined || index % FILES_PER_YIELD === 0) await others();
      signal.throwIfAborted();
    }
  }
}

/** A file that cannot be decoded may be a cluster file, so it is refused instead of skipped. */
const mayBeOurs = (content: Buffer | null): boolean =>
  content !== null &&
  (MARKERS.some((mark) => content.includes(mark)) || decodeText(content) === null);

function sizeLimitError(): OperatingError {
  const text = `the combined size of the files containing ${MARKERS.join(' or ')} exceeds the limit of ${TEXT_BYTES_MAX / 1024 ** 2} MB; set PGSWARM_GIT_PATH to the directory that contains the cluster files`;
  return new OperatingError('transient', 'GitTooManyFiles', text);
}

/**
 * Builds a file's cache key. The key includes the path, because the path appears in validation
 * messages. It also records whether the path is in `ours`, because those files are parsed even if
 * they contain none of the strings in MARKERS.
 */
const cacheKey = ({ path, blob, mode }: GitTreeEntry, ours: ReadonlySet<string>): string =>
  `${blob} ${mode} ${ours.has(path) ? 'ours' : ''} ${path}`;

function parseContent(
  { path, mode }: GitTreeEntry,
  content: Buffer | null,
  ours: ReadonlySet<string>,
): Content | null {
  if (mode === LINK_MODE) {
    const finding = createFieldError(path, 'the file is a symbolic link', 'commit the file itself');
    return { cluster: null, text: null, document: undefined, findings: [finding] };
  }
  const { text, document, findings } = decodeDocument(content, path);
  if (!isForeign(document, text)) {
    return { cluster: extractClusterName(document), text, document, findings };
  }
  // The file of an existing cluster is refused instead of ignored.
  if (!ours.has(path)) return null;
  const finding = createFieldError(
    path,
    'the file does not declare a pgswarm cluster',
    'check `apiVersion` and `kind`',
  );
  return { cluster: null, text, document, findings: findings.length > 0 ? findings : [finding] };
}

/** Whether the file belongs to a different tool. Crunchy's operator uses the same `kind`. */
function isForeign(document: unknown, text: string | null): boolean {
  if (document === undefined) return text?.includes('pgswarm.dev/') === false;
  const { apiVersion, kind } = (document ?? {}) as Record<string, unknown>;
  return typeof apiVersion === 'string'
    ? !apiVersion.includes('pgswarm')
    : kind !== 'PostgresCluster';
}

/** Returns the cluster name of an unvalidated document, or null if it has none. */
export function extractClusterName(document: unknown): string | null {
  const { metadata } = (document ?? {}) as { readonly metadata?: { readonly name?: unknown } };
  return typeof metadata?.name === 'string' ? metadata.name : null;
}
