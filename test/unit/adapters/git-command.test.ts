import { expect } from 'chai';
import { classifyGitError, isCorruptRepositoryError } from '../../../src/adapters/git/failures';
import { runGit } from '../../../src/adapters/git/git';

describe('a git command', () => {
  it('is not started if its signal is already aborted', async () => {
    const seen: Buffer[] = [];
    const options = {
      environment: {},
      signal: AbortSignal.abort(),
      onOutput: seen.push.bind(seen),
    };
    const outcome = await runGit(['--version'], options).catch((error: unknown) => error);
    expect(outcome).to.have.property('name', 'AbortError');
    expect(seen).to.deep.equal([]);
  });

  it('requires a new clone after finding a stale lock', () => {
    const text = `error: cannot lock ref 'refs/remotes/origin/main': Unable to create '/c/main.lock': File exists.`;
    expect(isCorruptRepositoryError(classifyGitError('fetch', text))).to.equal(true);
  });

  it('does not require a new clone after a network failure', () => {
    const text = 'fatal: unable to access: Connection refused';
    expect(isCorruptRepositoryError(classifyGitError('fetch', text))).to.equal(false);
  });
});
