import { expect } from 'chai';
import { type LogEntry } from '../../src/adapters/postgres/log-line';
import { trackConsistency, type Consistency } from '../../src/instance/postgres/consistency';

const entry = (backend: string, level: string, message: string): LogEntry =>
  ({ severity: 'info', level, message, fields: { backend } }) as LogEntry;

const WAITING = entry('startup', 'LOG', 'waiting for WAL to become available at 0/49002000');
const UNREACHABLE = entry('walreceiver', 'FATAL', 'could not connect to the primary server');
const STREAMING = entry('walreceiver', 'LOG', 'started streaming WAL from primary at 0/49000000');
const CONSISTENT = entry('startup', 'LOG', 'consistent recovery state reached at 0/49273100');
const FORKED = entry(
  'startup',
  'LOG',
  'new timeline 3 forked off current database system timeline',
);

const after = (...entries: LogEntry[]): Consistency =>
  entries.reduce<Consistency>(trackConsistency, 'replaying');

describe('the consistency of a starting standby', () => {
  it('is out of reach once PostgreSQL waits for WAL or cannot stream it', () => {
    expect(after(WAITING)).to.equal('out of WAL');
    expect(after(UNREACHABLE)).to.equal('out of WAL');
  });

  it('is within reach again once WAL arrives', () => {
    expect(after(WAITING, STREAMING)).to.equal('replaying');
    expect(after(UNREACHABLE, CONSISTENT)).to.equal('reached');
  });

  it('is not affected by a later lack of WAL', () => {
    expect(after(CONSISTENT, UNREACHABLE, WAITING)).to.equal('reached');
  });

  it("is not affected by a divergence, or by a session's message", () => {
    expect(after(FORKED, entry('client backend', 'LOG', WAITING.message))).to.equal('replaying');
  });
});
