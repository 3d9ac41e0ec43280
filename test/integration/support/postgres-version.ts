import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { findBinDirectory } from './instance-process';

function readMajorVersion(): number {
  const directory = findBinDirectory();
  if (directory === null) return 0;
  const text = execFileSync(join(directory, 'postgres'), ['--version'], { encoding: 'utf8' });
  return Number(/\d+/.exec(text)![0]);
}

/** The major version under test, or 0 if PostgreSQL is not installed. */
export const POSTGRES_VERSION = readMajorVersion();
