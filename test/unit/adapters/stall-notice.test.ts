import { expect } from 'chai';
import { useFakeTimers } from 'sinon';
import { createStallNotice } from '../../../src/adapters/stall-notice';

describe('the progress of a download', () => {
  it('loses its estimate while no data arrives', () => {
    const clock = useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const messages: string[] = [];
    try {
      const notice = createStallNotice((message) => messages.push(message));
      notice.report('84%', ', 1 min left');
      clock.tick(70_000);
      notice.report('85%', ', 2 min left');
      clock.tick(29_000);
      notice.stop();
      clock.tick(70_000);
    } finally {
      clock.restore();
    }
    expect(messages).to.deep.equal([
      '84%, 1 min left',
      '84%, no progress for 30 s',
      '84%, no progress for 60 s',
      '85%, 2 min left',
    ]);
  });
});
