/** Checks the contents of WAL segments, including the records that they share with archived ones. */
import { createHash } from 'node:crypto';
import pLimit from 'p-limit';
import {
  doSegmentsJoin,
  isInsideRecord,
  precedingSegment,
} from '../../core/backups/archive/segment-joins';
import {
  SegmentScanner,
  type SegmentScan,
  type WalOrigin,
} from '../../core/backups/archive/segment-scanner';
import { truncateFileHash, type StoredWalFile } from '../../core/backups/archive/stored-files';
import {
  formatWalFileName,
  nextSegment,
  parseWalSegmentName,
  segmentFile,
  type WalFile,
  type WalSegment,
} from '../../core/backups/archive/wal-files';
import { OperatingError } from '../../core/base/errors';
import { readDecompressed, readFileRange } from './copy';

interface Location {
  readonly stored: StoredWalFile;
  readonly path: string;
}

export interface SegmentCheckerOptions extends WalOrigin {
  readonly locate: (file: WalFile) => Location | null;
  readonly mayBeUnfinished: (segment: WalSegment) => Promise<boolean>;
}

export interface SegmentDamage {
  readonly because: string;
  /** The length of the part that can be replayed. */
  readonly validBytes: number;
  /** The adjacent segments that may be the damaged ones instead. */
  readonly suspects: readonly WalFile[];
}

export interface WalSource {
  readonly file: WalFile;
  readonly path: string;
}

/** Saves the uploader and the scrubber from scanning new segments again. */
const CACHED_SCANS_MAX = 512;

export class SegmentChecker {
  readonly #options: SegmentCheckerOptions;
  readonly #scans = new Map<string, SegmentScan>();
  readonly #inTurn = pLimit(1);

  constructor(options: SegmentCheckerOptions) {
    this.#options = options;
  }

  /** Returns null if the file is not a segment. */
  createScanner(file: WalFile): SegmentScanner | null {
    const segment = parseWalSegmentName(formatWalFileName(file), this.#options.segmentBytes);
    return segment === null ? null : new SegmentScanner(segment, this.#options);
  }

  /**
   * Calls `add` unless the segment is damaged. Segments are admitted one at a time, so that the later
   * of two adjacent ones is always compared with the other.
   */
  async admit(
    stored: StoredWalFile,
    scan: SegmentScan,
    add: () => Promise<void>,
  ): Promise<SegmentDamage | null> {
    return await this.#inTurn(async () => {
      const damage = (await this.checkPrefix(scan)) ?? (await this.#checkEnd(scan));
      if (damage !== null && !(await this.#options.mayBeUnfinished(scan.segment))) return damage;
      this.#remember(stored, scan);
      await add();
      return null;
    });
  }

  /** Checks an archived file whose hash has just been verified. */
  async checkStored(location: Location): Promise<SegmentDamage | null> {
    if (location.stored.file.kind !== 'segment') return null;
    const scan = await this.#scanStored(location);
    if (scan === null) {
      const message = `could not check the WAL records in ${location.path}: the file could not be read a second time`;
      throw new OperatingError('transient', 'WalFileUnreadable', message);
    }
    const damage = await this.checkPrefix(scan);
    return damage === null || (await this.#options.mayBeUnfinished(scan.segment)) ? null : damage;
  }

  /** Checks files as if they had replaced their archived versions. */
  async checkFiles(sources: readonly WalSource[]): Promise<SegmentDamage | null> {
    const scans: SegmentScan[] = [];
    for (const { file, path } of sources) {
      const scanner = this.createScanner(file);
      if (scanner === null) continue;
      for await (const chunk of readFileRange(path)) scanner.push(chunk);
      scans.push(scanner.finish());
    }
    for (const scan of scans) {
      const damage = (await this.checkPrefix(scan, scans)) ?? (await this.#checkEnd(scan, scans));
      if (damage !== null) return damage;
    }
    return null;
  }

  /** Checks the records that end within the scanned bytes. */
  async checkPrefix(
    scan: SegmentScan,
    replacements: readonly SegmentScan[] = [],
  ): Promise<SegmentDamage | null> {
    const { problem, validBytes } = scan;
    if (problem !== null && validBytes === 0) return { because: problem, validBytes, suspects: [] };
    const before = (await this.#follow(scan, precedingSegment, replacements)).toReversed();
    const after = isInsideRecord(scan) ? await this.#follow(scan, following, replacements) : [];
    if (doSegmentsJoin([...before, scan, ...after])) {
      return problem === null ? null : { because: problem, validBytes, suspects: [] };
    }
    const because = 'the first record does not match the end of the previous segment';
    return { because, validBytes: 0, suspects: this.#filesOf([...before, ...after]) };
  }

  async #checkEnd(
    scan: SegmentScan,
    replacements: readonly SegmentScan[] = [],
  ): Promise<SegmentDamage | null> {
    const after = await this.#follow(scan, following, replacements);
    if (doSegmentsJoin([scan, ...after])) return null;
    const because = 'the last record does not match the start of the next segment';
    return { because, validBytes: scan.validBytes, suspects: this.#filesOf(after) };
  }

  #filesOf(scans: readonly SegmentScan[]): readonly WalFile[] {
    return scans.map(({ segment }) => segmentFile(segment, this.#options.segmentBytes));
  }

  /** Collects adjacent segments in one direction, as far as one record extends. */
  async #follow(
    from: SegmentScan,
    step: (scan: SegmentScan) => WalSegment,
    replacements: readonly SegmentScan[],
  ): Promise<readonly SegmentScan[]> {
    const { timeline, number } = step(from);
    const location = this.#options.locate(
      segmentFile({ timeline, number }, this.#options.segmentBytes),
    );
    // A neighbour that cannot be read must not stop archiving. The scrubber reports it.
    const scan =
      replacements.find(
        ({ segment }) => segment.timeline === timeline && segment.number === number,
      ) ?? (location === null ? null : await this.#scanStored(location).catch(() => null));
    if (scan?.problem !== null) return [];
    return isInsideRecord(scan)
      ? [scan, ...(await this.#follow(scan, step, replacements))]
      : [scan];
  }

  /** Returns null if the bytes that were read do not match the hash, because they prove nothing. */
  async #scanStored({ stored, path }: Location): Promise<SegmentScan | null> {
    const known = this.#scans.get(keyOf(stored));
    if (known !== undefined) return known;
    const scanner = this.createScanner(stored.file);
    if (scanner === null) return null;
    const hash = createHash('sha256');
    for await (const chunk of readDecompressed(path, stored.compression)) {
      hash.update(chunk);
      scanner.push(chunk);
    }
    if (truncateFileHash(hash.digest('hex')) !== stored.hash) return null;
    const scan = scanner.finish();
    this.#remember(stored, scan);
    return scan;
  }

  #remember(stored: StoredWalFile, scan: SegmentScan): void {
    const [oldest = ''] = this.#scans.set(keyOf(stored), scan).keys();
    if (this.#scans.size > CACHED_SCANS_MAX) this.#scans.delete(oldest);
  }
}

const following = ({ segment }: SegmentScan): WalSegment => nextSegment(segment);
const keyOf = ({ file, hash }: StoredWalFile): string => `${formatWalFileName(file)}-${hash}`;
