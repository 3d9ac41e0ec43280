/** Reads operator recordings from a support report or from a file extracted from one. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { type DecisionRecording } from '../../src/core/reconcile/leader-memory/recording';
import { decodeRecording } from '../../src/adapters/control/codec';

const FILE = 'recordings.jsonl';
/** Recordings exceed the default output buffer of a child process. */
const BYTES_MAX = 1024 * 1024 * 1024;

export function readRecordings(file: string): readonly DecisionRecording[] {
  return textIn(file)
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => decodeRecording(JSON.parse(line)));
}

function textIn(file: string): string {
  if (/\.(tar\.gz|tgz)$/.test(file)) {
    const options = ['--extract', '--gzip', '--to-stdout', '--wildcards', `*/${FILE}`, '--file'];
    return execFileSync('tar', [...options, file], { maxBuffer: BYTES_MAX }).toString();
  }
  const content = readFileSync(file);
  return (file.endsWith('.gz') ? gunzipSync(content) : content).toString();
}
