import { expect } from 'chai';
import { explainPostgresFailure } from '../../../src/adapters/postgres/failures';
import { OperatingError } from '../../../src/core/base/errors';
import { type Reason } from '../../../src/core/base/reasons';
import { type LogEntry } from '../../../src/adapters/postgres/log-line';
import { RepeatedMessageFilter } from '../../../src/instance/postgres/repeated-messages';
import { FailureLogCollector } from '../../../src/instance/postgres/server-messages';
import { StreamingFailureTracker } from '../../../src/instance/postgres/stream-failures';

const entry = (level: string, backend: string, message: string): LogEntry => ({
  severity: 'info',
  level,
  message,
  fields: { backend },
});

describe('the cause of a failed start', () => {
  it('consists of the last relevant server log messages', () => {
    const messages = new FailureLogCollector();
    messages.add(entry('LOG', 'postmaster', 'starting PostgreSQL'));
    messages.add(entry('FATAL', 'client backend', 'password authentication failed'));
    messages.add(entry('LOG', 'postmaster', 'could not bind IPv4 address: Address already in use'));
    messages.add(entry('FATAL', 'postmaster', 'could not create any TCP/IP sockets'));
    expect(messages.startupError).to.equal(
      'could not bind IPv4 address: Address already in use; could not create any TCP/IP sockets',
    );
    expect(new FailureLogCollector().startupError).to.equal(
      'PostgreSQL exited without logging an error',
    );
  });
});

describe('the cause of a backend crash', () => {
  it('is the exit that triggered the crash restart, and is reported once', () => {
    const messages = new FailureLogCollector();
    const say = (message: string): void => messages.add(entry('LOG', 'postmaster', message));
    say('archiver process (PID 7) exited with exit code 1');
    expect(messages.takeCrash()).to.equal(null);
    say('server process (PID 9) was terminated by signal 9: Killed');
    say('terminating any other active server processes');
    say('archiver process (PID 8) exited with exit code 2');
    const crash = 'server process (PID 9) was terminated by signal 9: Killed';
    expect([messages.takeCrash(), messages.takeCrash()]).to.deep.equal([crash, null]);
  });
});

describe('a PostgreSQL error', () => {
  const rows = [
    { words: 'could not extend file "x": No space left on device', reason: 'DataVolumeFull' },
    {
      words: 'could not resize shared memory segment "/x": No space left on device',
      reason: 'SharedMemoryRefused',
    },
    { words: 'could not bind IPv4 address: Address already in use', reason: 'PortInUse' },
    { words: 'FATAL:  password authentication failed for user "x"', reason: 'PasswordRefused' },
    { words: 'could not translate host name "pg9" to address', reason: 'UpstreamUnknown' },
    { words: 'connection to server failed: Connection refused', reason: 'UpstreamUnreachable' },
    { words: 'FATAL:  the database system is shutting down', reason: 'UpstreamRestarting' },
    { words: 'requested WAL segment 000 has already been removed', reason: 'WalRemoved' },
    {
      words: "requested starting point 0/5 on timeline 1 is not in this server's history",
      reason: 'TimelineDiverged',
    },
    {
      words: 'requested timeline 4 does not contain minimum recovery point 0/5000000 on timeline 3',
      reason: 'TimelineDiverged',
    },
    {
      words: 'unexpected timeline ID 4 (should be 3) in end-of-recovery record',
      reason: 'TimelineDiverged',
    },
    { words: 'something new', reason: 'StartFailed' },
  ];
  for (const { words, reason } of rows) {
    it(`is ${reason}: ${words}`, () => {
      const error = new OperatingError('transient', 'ProgramFailed', words);
      const explained = explainPostgresFailure(error, 'x', 'StartFailed');
      expect(explained).to.have.property('code', reason);
    });
  }

  it("names Docker's disk if the container's own file system is full", () => {
    const error = new Error(
      'could not write lock file "/run/pgswarm/.s.PGSQL.5432.lock": No space left on device',
    );
    expect(explainPostgresFailure(error, 'x', 'StartFailed'))
      .to.have.property('message')
      .that.includes("Docker's root directory");
  });

  it('is returned unchanged if it is an abort', () => {
    const error = new DOMException('aborted', 'AbortError');
    expect(explainPostgresFailure(error, 'x', 'y' as Reason)).to.equal(error);
  });
});

describe('streaming failure tracking', () => {
  it('reports a persistent failure until streaming resumes', () => {
    const failures = new StreamingFailureTracker();
    for (let atMs = 0; atMs <= 2900; atMs += 100) failures.add('refused', atMs);
    expect(failures.findPersistentError(2950, false)).to.equal(null);
    failures.add('refused', 3000);
    // A brief `streaming` status between two failures does not count as recovery.
    expect(failures.findPersistentError(3050, true)).to.equal('refused');
    expect(failures.findPersistentError(4600, true)).to.equal(null);
  });

  it('keeps reporting while infrequent attempts fail', () => {
    const failures = new StreamingFailureTracker();
    for (const atMs of [0, 5000, 10_000]) failures.add('timeout', atMs);
    expect(failures.findPersistentError(14_000, false)).to.equal('timeout');
    expect(failures.findPersistentError(17_000, false)).to.equal(null);
  });

  it('ignores a single failure, because the standby may be replaying archived WAL', () => {
    const failures = new StreamingFailureTracker();
    failures.add('primary server contains no more WAL on requested timeline 3', 0);
    expect(failures.findPersistentError(5900, false)).to.equal(null);
  });

  it('does not accumulate separate interruptions', () => {
    const failures = new StreamingFailureTracker();
    for (const atMs of [0, 10_000, 20_000]) failures.add('gone', atMs);
    expect(failures.findPersistentError(20_500, false)).to.equal(null);
  });

  it('ignores WAL removed from the upstream while the archives still provide it', () => {
    const removed = (segment: string): string =>
      `could not receive data from WAL stream: ERROR:  requested WAL segment ${segment} has already been removed`;
    const failures = new StreamingFailureTracker();
    failures.add(removed('00000003000000000000000D'), 0);
    // After an hour of replay, the standby requests a later segment, which is archived in time.
    for (const atMs of [3000, 10_000, 3_600_000]) {
      expect(failures.findPersistentError(atMs, false)).to.equal(null);
    }
    for (const atMs of [3_600_000, 3_605_000]) {
      failures.add(removed('0000000300000001000000A2'), atMs);
      expect(failures.findPersistentError(atMs, false)).to.equal(null);
    }
    const last = removed('0000000300000001000000A3');
    for (let atMs = 4_000_000; atMs <= 4_010_000; atMs += 5000) failures.add(last, atMs);
    expect(failures.findPersistentError(4_010_000, false)).to.equal(last);
    expect(failures.findPersistentError(4_012_000, true)).to.equal(null);
  });

  it('reports removed WAL even if other failures occur in between', () => {
    const removed = 'requested WAL segment 00000003000000000000000D has already been removed';
    const failures = new StreamingFailureTracker();
    for (let atMs = 0; atMs <= 14_000; atMs += 7000) {
      failures.add(removed, atMs);
      failures.add('could not connect to the primary server', atMs + 100);
    }
    expect(failures.findPersistentError(14_200, false)).to.equal(removed);
  });

  it('reports a timeline fork even if the upstream has also removed WAL', () => {
    const forked = 'new timeline 4 forked off current database system timeline 3';
    const failures = new StreamingFailureTracker();
    for (let atMs = 0; atMs <= 3000; atMs += 500) {
      failures.add('requested WAL segment 00000003000000000000000D has already been removed', atMs);
      failures.add(forked, atMs + 1);
    }
    expect(failures.findPersistentError(3100, false)).to.equal(forked);
  });
});

describe('a repeated PostgreSQL log message', () => {
  it('is suppressed if it is known noise', () => {
    const missing = 'skipping missing configuration file "/data/pgdata/pgswarm-upstream.conf"';
    for (const words of [missing, 'backend> backend> ']) {
      expect(new RepeatedMessageFilter().has(entry('LOG', 'client backend', words), 0)).to.equal(
        true,
      );
    }
  });

  it('is logged at most once every ten seconds', () => {
    const repeated = new RepeatedMessageFilter();
    const failure = entry('FATAL', 'walreceiver', 'could not connect');
    expect(repeated.has(failure, 0)).to.equal(false);
    expect(repeated.has(failure, 9000)).to.equal(true);
    expect(repeated.has(failure, 10_001)).to.equal(false);
    expect(repeated.has(entry('FATAL', 'walreceiver', 'another'), 10_002)).to.equal(false);
  });

  it('is always logged unless it is a replication failure', () => {
    const repeated = new RepeatedMessageFilter();
    for (const each of [
      entry('ERROR', 'client backend', 'division by zero'),
      entry('LOG', 'walreceiver', 'started streaming WAL'),
    ]) {
      expect(repeated.has(each, 0)).to.equal(false);
      expect(repeated.has(each, 1)).to.equal(false);
    }
  });
});
