import { expect } from 'chai';
import { type LogEntry } from '../../../src/adapters/postgres/log-line';
import { REPLAYING, trackConsistency } from '../../../src/instance/postgres/consistency';

const entry = (backend: string, level: string, message: string): LogEntry => ({
  severity: 'info',
  level,
  message,
  fields: { backend },
});

const WAITING = entry('startup', 'LOG', 'waiting for WAL to become available at 0/49002000');
const UNREACHABLE = entry('walreceiver', 'FATAL', 'could not connect to the primary server');
const STREAMING = entry('walreceiver', 'LOG', 'started streaming WAL from primary at 0/49000000');
const CONSISTENT = entry('startup', 'LOG', 'consistent recovery state reached at 0/49273100');
const FORKED = entry(
  'startup',
  'LOG',
  'new timeline 3 forked off current database system timeline',
);

const BROKEN = entry('walreceiver', 'FATAL', 'could not receive data from WAL stream');
const restored = (segment: number): LogEntry =>
  entry('startup', 'LOG', `restored log file "00000002000000000000000${segment}" from archive`);

const after = (...entries: LogEntry[]): string => entries.reduce(trackConsistency, REPLAYING).phase;

describe('the consistency of a starting standby', () => {
  it('is out of reach once PostgreSQL waits for WAL or cannot stream it', () => {
    expect(after(WAITING)).to.equal('out of WAL');
    expect(after(UNREACHABLE)).to.equal('out of WAL');
  });

  it('is within reach again once WAL arrives', () => {
    expect(after(WAITING, STREAMING)).to.equal('replaying');
    expect(after(UNREACHABLE, CONSISTENT)).to.equal('reached');
  });

  it('is within reach while the archive has further segments', () => {
    expect(after(restored(1), WAITING, restored(2))).to.equal('replaying');
    expect(after(restored(1), WAITING, restored(1))).to.equal('out of WAL');
  });

  it('stays within reach after a broken stream, until the received WAL has been replayed', () => {
    expect(after(STREAMING, BROKEN)).to.equal('replaying');
    expect(after(STREAMING, BROKEN, UNREACHABLE)).to.equal('out of WAL');
  });

  it('is not affected by a later lack of WAL', () => {
    expect(after(CONSISTENT, UNREACHABLE, WAITING)).to.equal('reached');
  });

  it("is not affected by a divergence, or by a session's message", () => {
    expect(after(FORKED, entry('client backend', 'LOG', WAITING.message))).to.equal('replaying');
  });
});
