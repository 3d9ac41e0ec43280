import { expect } from 'chai';
import { validateSubmittedDocument } from '../../src/operator/validate-spec';
import { document } from '../support/documents';
import { MemoryStore } from '../support/memory-store';
import { running } from '../support/world';
import { parseAllowlists } from '../../src/core/spec/allowlists';

describe('a file from Git or the watched directory', () => {
  async function messagesFor(environment: readonly string[] | null): Promise<readonly string[]> {
    const info = { createdAt: '', layers: [], architecture: '', digests: [] };
    const { spec, findings } = await validateSubmittedDocument(
      document({ image: 'mine:1' }),
      'git',
      {
        store: new MemoryStore(),
        swarm: { observe: () => Promise.resolve(running().observation.swarm!) },
        images: { find: () => Promise.resolve(environment && { ...info, environment }) },
        allowed: parseAllowlists({ images: 'mine:1', sources: undefined }, []),
        operatorImage: 'pgswarm:dev',
      },
    );
    return spec === null ? findings.map(({ message }) => message) : [];
  }

  it('is refused if its image has another major version', async () => {
    expect(await messagesFor(['PG_MAJOR=16'])).to.deep.equal([
      'the image contains PostgreSQL 16, but spec.postgres.version is 17',
    ]);
  });

  it('is accepted if its image matches or is unknown', async () => {
    expect(await messagesFor(['PG_MAJOR=17'])).to.deep.equal([]);
    expect(await messagesFor(null)).to.deep.equal([]);
  });
});
