/** `pgswarm report`: writes a support bundle to a single file, with secrets redacted. */
import { writeFileSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { createTarStream } from '../../adapters/files/tar';
import { errorMessage } from '../../core/base/errors';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { formatByteCount } from '../text/quantity-text';
import { collectSupportBundle, describeApplicationData } from '../report/bundle';

export interface ReportOptions {
  readonly output?: string;
  readonly includeData?: boolean;
}

export async function run(ports: CliPorts, cluster: string, options: ReportOptions): Promise<void> {
  const { output, now } = ports;
  const includesData = options.includeData ?? false;
  const { files, missing } = await collectSupportBundle(ports, cluster, includesData);
  const name = `pgswarm-report-${cluster}-${formatFileTimestamp(now())}`;
  const file = options.output ?? `${name}.tar.gz`;
  const modifiedAt = now();
  const entries = files.map(({ path, text }) => ({
    path: `${name}/${path}`,
    content: Buffer.from(text),
    mode: 0o600,
    modifiedAt,
  }));
  const packed = gzipSync(await buffer(createTarStream(entries)));
  write(file, packed);
  for (const each of missing) output.note(`Could not collect ${each}`);
  output.print(`${file}: ${files.length} files, ${formatByteCount(packed.length)}`);
  output.note(`Passwords and keys are redacted. ${describeApplicationData(includesData)}`);
}

/** Formats a timestamp for use in a file name, for example `20260101T001200Z`. */
const formatFileTimestamp = (at: Date): string => at.toISOString().replaceAll(/[-:]|\.\d+/g, '');

/** Creates a file that only its owner can read. Never overwrites an existing file. */
function write(file: string, packed: Buffer): void {
  try {
    writeFileSync(file, packed, { mode: 0o600, flag: 'wx' });
  } catch (error) {
    const sentence = `Could not write the support bundle to ${file}: ${errorMessage(error)}. Specify a different file with -o FILE.`;
    throw createCommandError('ReportNotWritten', sentence);
  }
}
