/** The stored form of a cluster's spec record. */
import { type Spec, type SpecRecord } from '../../core/model/spec/spec';
import { fromStoredNames, OMITTED, toStoredNames, type NameTable } from './renaming';

/** An absent field keeps its meaning, even if a later release changes the default of the cluster file. */
export const SPEC_RECORD_FIELDS: NameTable = {
  spec: {
    [OMITTED]: { tls: { mode: 'offered' }, deletionPolicy: 'retain' } satisfies Partial<Spec>,
    servers: { delayed: 'late' },
    failover: { [OMITTED]: { diskTimeoutMs: 15_000 } },
    endpoint: { [OMITTED]: { networks: [] } },
  },
};

/** The sections that the earliest records lack. */
const ADDED_SECTIONS: Pick<Spec, 'backup' | 'update'> = {
  backup: { retention: { keep: null, maxAgeMs: null }, schedules: [] },
  update: { primary: 'automatic' },
};

const decodeFields = fromStoredNames<SpecRecord>(SPEC_RECORD_FIELDS);

export function decodeSpecRecord(stored: unknown): SpecRecord {
  const record = decodeFields(stored);
  return { ...record, spec: { ...ADDED_SECTIONS, ...record.spec } };
}

export const encodeSpecRecord: (record: SpecRecord) => unknown = toStoredNames(SPEC_RECORD_FIELDS);
