import { expect } from 'chai';
import {
  findUnresolvedTaskError,
  type OperatorTask,
} from '../../../../src/core/swarm/installation/progress';

const ERROR = 'host-mode port already in use on 1 node';

const task = (changes: Partial<OperatorTask>): OperatorTask => ({
  ...{ id: 'old', node: 'n1', state: 'running', shouldRun: false, error: '' },
  ...changes,
});
const next = task({ id: 'new', state: 'pending', shouldRun: true, error: ERROR });

describe('an operator whose port is in use', () => {
  it('has no error while the previous operator is stopping', () => {
    expect(findUnresolvedTaskError([task({}), next], new Set())).to.equal(null);
  });

  it('has an error once the previous operator has stopped', () => {
    const gone = task({ state: 'shutdown' });
    expect(findUnresolvedTaskError([gone, next], new Set())).to.equal(`n1: ${ERROR}`);
  });
});
