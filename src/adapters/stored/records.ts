/** Selects the codec of a record in Swarm's Raft store by the record's name. */
import { decodeIdentityRecord, encodeIdentityRecord } from './identity-record';
import { decodeSpecRecord, encodeSpecRecord } from './spec-record';
import { decodeStateRecord, encodeStateRecord } from './state-record';

interface Codec {
  decode(stored: unknown): unknown;
  encode(value: unknown): unknown;
}

/** Keyed by the last part of the name. Other records have had one form in every release. */
const CODECS = new Map<string, Codec>([
  ['identity', { decode: decodeIdentityRecord, encode: encodeIdentityRecord }],
  ['spec', { decode: decodeSpecRecord, encode: encodeSpecRecord }],
  ['state', { decode: decodeStateRecord, encode: encodeStateRecord }],
]);

const findCodec = (name: string): Codec | undefined =>
  CODECS.get(name.slice(name.lastIndexOf('.') + 1));

export const decodeRecord = (name: string, stored: unknown): unknown =>
  findCodec(name)?.decode(stored) ?? stored;

export const encodeRecord = (name: string, value: unknown): unknown =>
  findCodec(name)?.encode(value) ?? value;
