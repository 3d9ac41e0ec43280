import { expect } from 'chai';
import { decodeStateRecord, encodeStateRecord } from '../../../../src/adapters/stored/state-record';
import { running } from '../../../support/world';

const origin = { by: 'ada', at: '2026-01-01T00:05:00.000Z' };
const backup = { method: 'base', incremental: false, format: 'tar', server: null, ...origin };
const restore = { kind: 'drill', target: {}, backup: null };
const load = { backup: 'd1', database: 'app', replace: true, ...origin };
const options = { isRemote: true, upgrade: { to: 18, method: 'link' }, isForDump: true };

const PLAIN = {
  backup: { request: backup, begun: { server: 'pg2', order: { id: 'b1' } } },
  load: { request: load, begun: { server: 'pg1', bootId: 'b1' } },
  rehearsal: {
    request: { ...restore, server: null, ...origin },
    begun: { server: 'pg2', order: { id: 'r1', ...restore }, at: origin.at },
  },
};

const WITH_OPTIONS = {
  backup: {
    request: {
      ...backup,
      schedule: 's',
      retries: 0,
      interrupted: ['b0'],
      isAutomatic: true,
      delayMs: 1,
    },
    begun: { ...PLAIN.backup.begun, term: 1, isOnStandby: false },
  },
  load: { request: { ...load, requiresAllRows: true }, begun: null, cancelledBy: 'ada' },
  rehearsal: {
    request: { ...PLAIN.rehearsal.request, ...options },
    begun: { ...PLAIN.rehearsal.begun, order: { id: 'r1', ...restore, ...options }, term: 1 },
  },
};

const decode = (tasks: object) =>
  decodeStateRecord({ ...(encodeStateRecord(running().state!) as object), ...tasks });

describe('stored tasks', () => {
  it('have every option after they are read', () => {
    const state = decode(PLAIN);
    const none = { isRemote: false, upgrade: null, isForDump: false };
    expect(state.backup?.request).to.deep.include({
      schedule: null,
      retries: null,
      interrupted: [],
      isAutomatic: false,
      delayMs: 0,
    });
    expect(state.backup?.begun).to.include({ term: null, isOnStandby: null });
    expect(state.load).to.include({ cancelledBy: null });
    expect(state.load?.request).to.include({ requiresAllRows: false });
    expect(state.scratchRestore?.request).to.include(none);
    expect(state.scratchRestore?.begun).to.include({ term: null });
    expect(state.scratchRestore?.begun?.order).to.include(none);
  });

  it('are written as they were read', () => {
    for (const tasks of [PLAIN, WITH_OPTIONS]) {
      expect(encodeStateRecord(decode(tasks))).to.deep.include(tasks);
    }
  });
});
