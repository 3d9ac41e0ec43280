import { EventEmitter, once } from 'node:events';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import sinon from 'sinon';
import { createOperatorClient } from '../../../src/cli/load-file/operator-client';
import { type CliPorts } from '../../../src/cli/ports';
import { spec } from '../../support/world';

const LOGIN_LIFETIME_MS = 10 * 60_000;

describe('the superuser login of a load', () => {
  afterEach(() => sinon.restore());

  it('is renewed before it expires, even after a failed renewal, until the program exits', async () => {
    const clock = sinon.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const program = new EventEmitter();
    const superuser = sinon.stub().resolves({ owner: 'admin', password: 'secret' });
    superuser.onSecondCall().rejects(new Error('no leader'));
    // The first command writes the password file.
    const execute = sinon.stub().resolves(0);
    execute.onSecondCall().callsFake(async () => {
      program.emit('start');
      await once(program, 'exit');
      return 0;
    });
    const note = sinon.spy();
    const store = { read: sinon.stub().resolves(null) };
    const ports = {
      connect: () => ({ operator: { superuser }, store, execute }),
      clock: { monotonicMs: () => clock.now },
      output: { note },
    } as unknown as CliPorts;

    const run = createOperatorClient(ports, spec());
    const result = run({ script: 'pg_restore', database: 'shop', input: Readable.from([]) });
    await Promise.race([once(program, 'start'), result]);
    await clock.tickAsync(LOGIN_LIFETIME_MS - 1);
    expect(superuser.callCount).to.be.at.least(3);
    expect(note.args).to.deep.equal([['Could not renew the superuser login; retrying: no leader']]);

    program.emit('exit');
    expect(await result).to.include({ code: 0 });
    expect(clock.countTimers()).to.equal(0);
  });
});
