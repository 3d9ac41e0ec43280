import { expect } from 'chai';
import {
  chooseGitSyncAction,
  type GitFile,
  type BranchHead,
  type ClusterGitState,
  type GitSyncAction,
} from '../../../../src/core/reconcile/git/follow';
import { type AppliedGitRevision } from '../../../../src/core/model/spec/spec';

const at = (minute: number): string => `2026-01-01T00:${String(minute).padStart(2, '0')}:00.000Z`;
const commit = (id: string, minute: number): BranchHead['commit'] => ({
  id: id.repeat(40),
  author: 'Jane',
  at: at(minute),
  subject: 'Change',
});

const file = (changes: Partial<GitFile> = {}): GitFile => ({
  path: 'orders.yaml',
  blob: 'two',
  cluster: 'orders',
  ...changes,
});

const head = (changes: Partial<BranchHead> = {}): BranchHead => ({
  repository: '/fleet.git',
  branch: 'main',
  path: '',
  commit: commit('b', 2),
  files: [file()],
  ...changes,
});

const TAKEN: AppliedGitRevision = {
  repository: '/fleet.git',
  branch: 'main',
  path: 'orders.yaml',
  blob: 'one',
  head: commit('a', 1),
  commit: commit('a', 1),
};

const known = (changes: Partial<ClusterGitState> = {}): ClusterGitState => ({
  cluster: 'orders',
  followed: TAKEN,
  isDescendant: true,
  deletionPolicy: 'retain',
  ...changes,
});

interface Case {
  readonly name: string;
  readonly head?: Partial<BranchHead>;
  readonly known: ClusterGitState | null;
  readonly is: GitSyncAction['kind'];
  readonly says?: RegExp;
}

const sales = file({ path: 'sales.yaml', cluster: 'sales' });
const junk = file({ path: 'junk.yaml', cluster: null });

const CASES: readonly Case[] = [
  { name: 'a new cluster', known: null, is: 'take' },
  { name: 'a changed file', known: known(), is: 'take' },
  {
    name: 'an unchanged file',
    head: { files: [file({ blob: 'one' })] },
    known: known(),
    is: 'settled',
  },
  {
    name: 'a renamed file',
    head: { files: [file({ blob: 'one', path: 'db/orders.yaml' })] },
    known: known(),
    is: 'track',
  },
  {
    name: 'a cluster that was previously applied manually',
    known: known({ followed: null }),
    is: 'take',
  },
  {
    name: 'an old copy of the repository',
    head: { commit: commit('0', 0) },
    known: known({ isDescendant: false }),
    is: 'hold',
    says: /commit 0000000 by Jane, which is older than the last applied commit aaaaaaa.*git revert aaaaaaa/,
  },
  {
    name: 'an old copy without the file',
    head: { commit: commit('0', 0), files: [sales] },
    known: known({ isDescendant: false, deletionPolicy: 'delete' }),
    is: 'hold',
    says: /older/,
  },
  {
    name: 'an unrelated commit with the same timestamp',
    head: { commit: commit('0', 1) },
    known: known({ isDescendant: false }),
    is: 'hold',
    says: /older/,
  },
  {
    name: 'rewritten history',
    known: known({ isDescendant: false }),
    is: 'take',
    says: /rewritten: bbbbbbb is not a descendant of aaaaaaa/,
  },
  {
    name: 'rewritten history with an unchanged file',
    head: { files: [file({ blob: 'one' })] },
    known: known({ isDescendant: false }),
    is: 'track',
    says: /rewritten/,
  },
  {
    name: 'a different URL with an unchanged file',
    head: { repository: '/other.git', files: [file({ blob: 'one' })] },
    known: known(),
    is: 'track',
  },
  {
    name: 'a different repository',
    head: { repository: '/other.git' },
    known: known({ isDescendant: false }),
    is: 'take',
    says: /now tracking branch main in \/other\.git/,
  },
  {
    name: 'a removed file',
    head: { files: [sales] },
    known: known(),
    is: 'hold',
    says: /orders\.yaml is missing from main at bbbbbbb\. The cluster keeps running/,
  },
  {
    name: 'a removed file with deletionPolicy delete',
    head: { files: [sales] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'delete',
    says: /its volumes will be kept/,
  },
  {
    name: 'a missing file after history was rewritten',
    head: { files: [sales] },
    known: known({ deletionPolicy: 'delete', isDescendant: false }),
    is: 'hold',
    says: /keeps running/,
  },
  {
    name: 'a missing file after the tracked path changed',
    head: { path: 'prod', files: [file({ path: 'prod/sales.yaml', cluster: 'sales' })] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'hold',
    says: /keeps running/,
  },
  {
    name: 'a missing file after the tracked branch changed',
    head: { branch: 'next', files: [sales] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'hold',
    says: /keeps running/,
  },
  {
    name: 'a missing file while another file is unreadable',
    head: { files: [junk, sales] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'hold',
    says: /keeps running/,
  },
  {
    name: 'all files removed',
    head: { files: [] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'hold',
    says: /check the configured Git path/,
  },
  {
    name: 'a file that has become unreadable',
    head: { files: [file({ cluster: null }), sales] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'refuse',
  },
  {
    name: 'a file that now declares a different cluster',
    head: { files: [file({ cluster: 'sales' })] },
    known: known({ deletionPolicy: 'delete' }),
    is: 'hold',
    says: /keeps running/,
  },
  {
    name: 'a cluster that was never in Git',
    head: { files: [sales] },
    known: known({ followed: null, deletionPolicy: 'delete' }),
    is: 'settled',
  },
  {
    name: 'two files that declare the same cluster',
    head: { files: [file({ path: 'a.yaml' }), file({ path: 'b.yaml' })] },
    known: known(),
    is: 'refuse',
    says: /declared 2 times, in a\.yaml and b\.yaml/,
  },
];

describe('tracking a branch', () => {
  for (const each of CASES) {
    it(`${each.is}: ${each.name}`, () => {
      const move = chooseGitSyncAction(head(each.head), 'orders', each.known);
      expect(move.kind).to.equal(each.is);
      const said = 'because' in move ? move.because : 'remark' in move ? move.remark : null;
      if (each.says === undefined) expect(said).to.equal(null);
      else expect(said).to.match(each.says);
    });
  }
});
