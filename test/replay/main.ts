/**
 * `npm run replay -- FILE` replays an operator's recorded decisions and prints those that this
 * version makes differently. FILE is a support report or its `recordings.jsonl`.
 */
import {
  replayDecisions,
  type ReplayedDecision,
} from '../../src/core/reconcile/leader-memory/recording';
import { isEquivalent } from './compare';
import { readRecordings } from './read';

const described = ({ rule, because, steps }: Omit<ReplayedDecision, 'recorded'>): string =>
  `${rule}${steps === 0 ? '' : `, ${steps} ${steps === 1 ? 'step' : 'steps'}`}: ${because}`;

function main([file]: readonly string[]): number {
  if (file === undefined) {
    console.error('usage: npm run replay -- FILE');
    return 2;
  }
  let last = '';
  let [count, different] = [0, 0];
  for (const each of readRecordings(file).flatMap(replayDecisions)) {
    count += 1;
    const text = described(each.recorded);
    if (text !== last) console.log(`${each.recorded.given.now}  ${text}`);
    last = text;
    if (isEquivalent(each)) continue;
    different += 1;
    console.log(`${' '.repeat(26)}now ${described(each)}`);
  }
  console.log(`${count} decisions replayed, ${different} differ from the recording`);
  return different === 0 ? 0 : 1;
}

process.exitCode = main(process.argv.slice(2));
