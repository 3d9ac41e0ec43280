/** Tests recovery from a corrupt clone or an interrupted commit. */
import { expect } from 'chai';
import { mkdtempSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GitRepository } from '../../src/adapters/git/repository';
import { parseGitSettings } from '../../src/core/swarm/installation/git-settings';
import { failureOf } from '../support/failure';
import { Colleague, git, makeRepository } from './support/git-server';

describe("the operator's Git clone", () => {
  const { signal } = new AbortController();
  let folder: string;
  let cache: string;
  let bare: string;
  let jane: Colleague;
  let copy: GitRepository;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-copy-'));
    bare = join(folder, 'fleet.git');
    cache = join(folder, 'cache');
    makeRepository(bare);
    jane = new Colleague(bare, join(folder, 'jane'));
    const parsed = parseGitSettings({ PGSWARM_GIT_REPOSITORY: bare });
    if (parsed.kind !== 'settings') throw new Error(JSON.stringify(parsed));
    copy = new GitRepository(parsed.settings, { cache, run: join(folder, 'run') });
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));

  /** Truncates every object in the clone, as a full disk would. */
  const breakObjects = (): void => {
    const objects = join(cache, 'objects');
    for (const name of readdirSync(objects, { recursive: true, withFileTypes: true })) {
      if (name.isFile()) truncateSync(join(name.parentPath, name.name), 3);
    }
  };

  // Regression: a stale lock file blocked `failback: adopt` permanently.
  it('can commit despite files left by a killed process', async () => {
    jane.write('orders.yaml', 'primary: pg1\n').push('Begin');
    const { id: head } = await copy.fetch(signal);
    writeFileSync(join(cache, 'pgswarm.index'), 'half an index');
    writeFileSync(join(cache, 'pgswarm.index.lock'), '');
    const [entry] = await copy.files(head, signal);
    const change = { head, entry: entry!, text: 'primary: pg2\n', message: 'Adopt' };
    await copy.replace(change, signal);
    expect(git(bare, 'show', 'main:orders.yaml')).to.equal('primary: pg2');
  });

  // A negative result would be reported as rewritten history, so a corrupt clone must throw.
  it('fails an ancestry check when corrupt, and is recreated', async () => {
    const first = jane.write('orders.yaml', 'primary: pg1\n').push('Begin');
    const { id } = await copy.fetch(signal);
    expect(await copy.isDescendant(id, first, signal)).to.equal(true);
    expect(await copy.isDescendant(id, '1'.repeat(40), signal)).to.equal(false);
    breakObjects();
    expect(await failureOf(copy.isDescendant(id, first, signal))).to.have.property(
      'code',
      'GitFailed',
    );
    expect((await copy.fetch(signal)).id).to.equal(id);
    expect(await copy.isDescendant(id, first, signal)).to.equal(true);
  });

  it('is recreated if its objects are unreadable or HEAD is missing', async () => {
    jane.write('orders.yaml', 'primary: pg1\n').push('Begin');
    const { id } = await copy.fetch(signal);
    const ways = [breakObjects, () => rmSync(join(cache, 'HEAD'))];
    for (const broken of ways) {
      broken();
      expect(await failureOf(copy.files(id, signal))).to.have.property('code', 'GitFailed');
      await copy.fetch(signal);
      expect(await copy.files(id, signal)).to.have.length(1);
    }
  });
});
