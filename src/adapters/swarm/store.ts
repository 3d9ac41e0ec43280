/**
 * Stores records in Swarm's Raft store. Each record is a config object with its JSON in a label,
 * because a config's labels can be updated but its data cannot (Docker API v1.41, `ConfigUpdate`).
 * The version parameter makes an update a compare-and-set, which fails with "update out of
 * sequence" after a concurrent write.
 */
import { hasErrorCode, OperatingError } from '../../core/base/errors';
import { stripFormatVersion, withFormatVersion } from '../stored/format-version';
import { RECORD_PAYLOAD_LABEL } from '../../core/base/names';
import { type Store, type StoredRecord } from '../../core/model/ports';
import { decodeRecord, encodeRecord } from '../stored/records';
import { type Docker } from './docker';

/**
 * The size limit for a record, safely below the 900 kB that Swarm accepts in a label. Normal
 * records are far smaller.
 */
const PAYLOAD_BYTES_MAX = 800_000;
/**
 * Docker does not allow empty configs, so the data is a short note for anyone who inspects the
 * config.
 */
const DATA = Buffer.from(
  `This pgswarm record is stored in the label ${RECORD_PAYLOAD_LABEL}.\n`,
).toString('base64');

type Labels = Readonly<Record<string, string>>;

/**
 * A record together with the labels on its Docker config. Every update must include the full set of
 * labels, because Docker replaces them all.
 */
interface LabelledRecord<T> extends StoredRecord<T> {
  readonly labels: Labels;
}

/** The fields of Docker's `Config` object that this module uses. */
interface ConfigResponse {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: { readonly Name: string; readonly Labels?: Labels };
}

export function createSwarmStore(docker: Docker): Store {
  async function list(): Promise<readonly StoredRecord<unknown>[]> {
    const filters = { label: [RECORD_PAYLOAD_LABEL] };
    const configs = (await docker.get('/configs', { query: { filters } })) as ConfigResponse[];
    return configs
      .map((config) => parseRecordOrPlaceholder(config))
      .toSorted((a, b) => a.name.localeCompare(b.name));
  }

  async function read<T>(name: string): Promise<StoredRecord<T> | null> {
    const config = await find(name);
    return config === null ? null : parseRecord<T>(config);
  }

  /**
   * Looks up a config by name. Docker also matches ID prefixes, but a record name cannot be
   * mistaken for an ID because it contains a dot.
   */
  async function find(name: string): Promise<ConfigResponse | null> {
    try {
      return (await docker.get(`/configs/${encodeURIComponent(name)}`)) as ConfigResponse;
    } catch (error) {
      if (hasErrorCode(error, 'NotFound')) return await findListed(name);
      throw error;
    }
  }

  /**
   * Looks up a record by listing configs, which is the only reliable way to confirm that it does
   * not exist. During a Swarm leader election, a direct lookup can incorrectly return "not found",
   * whereas a list request returns an error.
   */
  async function findListed(name: string): Promise<ConfigResponse | null> {
    const query = { filters: { name: [name] } };
    const configs = (await docker.get('/configs', { query })) as readonly ConfigResponse[];
    return configs.find(({ Spec }) => Spec.Name === name) ?? null;
  }

  async function create<T>(name: string, value: T, labels: Labels = {}): Promise<StoredRecord<T>> {
    const written = { ...labels, ...encodePayload(name, value) };
    const body = { Name: name, Data: DATA, Labels: written };
    const { ID: id } = (await docker.post('/configs/create', { body })) as { ID: string };
    return readBack<T>(id, written);
  }

  async function update<T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>> {
    const { id, name, version, labels } = record as LabelledRecord<unknown>;
    const written = { ...labels, ...encodePayload(name, value) };
    const body = { Name: name, Labels: written };
    await docker.post(`/configs/${id}/update`, { query: { version }, body });
    return readBack<T>(id, written);
  }

  /**
   * Reads a record back to obtain its new version, which Docker omits from write responses. Throws
   * if the payload differs from the one just written, because the version then belongs to a later
   * write.
   */
  async function readBack<T>(id: string, written: Labels): Promise<StoredRecord<T>> {
    const config = (await docker.get(`/configs/${id}`)) as ConfigResponse;
    if (config.Spec.Labels?.[RECORD_PAYLOAD_LABEL] === written[RECORD_PAYLOAD_LABEL]) {
      return parseRecord<T>(config);
    }
    const text = `The record ${config.Spec.Name} was modified concurrently by another process.`;
    throw new OperatingError('stale', 'StaleVersion', text);
  }

  async function remove(record: StoredRecord<unknown>): Promise<void> {
    await docker.delete(`/configs/${record.id}`);
  }

  return { list, read, create, update, remove };
}

function encodePayload(name: string, value: unknown): Labels {
  const json = JSON.stringify(withFormatVersion(encodeRecord(name, value)));
  const bytes = Buffer.byteLength(json);
  if (bytes <= PAYLOAD_BYTES_MAX) return { [RECORD_PAYLOAD_LABEL]: json };
  const text = `The record ${name} is too large to store in Swarm (${bytes} bytes; the limit is ${PAYLOAD_BYTES_MAX} bytes). Reduce the size of the spec.`;
  throw new OperatingError('refused', 'RecordTooLarge', text);
}

/**
 * Parses a record for a listing. An unreadable record gets a null value, so that the other records
 * can still be listed. `read` reports the parse error.
 */
function parseRecordOrPlaceholder(config: ConfigResponse): StoredRecord<unknown> {
  try {
    return parseRecord(config);
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    const { ID: id, Version: version, Spec: spec } = config;
    return { name: spec.Name, id, version: version.Index, value: null };
  }
}

function parseRecord<T>(config: ConfigResponse): LabelledRecord<T> {
  const { Name: name, Labels: labels = {} } = config.Spec;
  return {
    name,
    id: config.ID,
    version: config.Version.Index,
    value: parsePayload(name, labels[RECORD_PAYLOAD_LABEL]) as T,
    labels,
  };
}

/**
 * Parses a record's JSON payload. Throws if it is unreadable, because treating the record as absent
 * would wrongly imply that the cluster does not exist.
 */
function parsePayload(name: string, json: string | undefined): unknown {
  const record = stripFormatVersion(parseJson(name, json), `Could not read the record ${name}`);
  return decodeRecord(name, record);
}

function parseJson(name: string, json: string | undefined): unknown {
  try {
    return JSON.parse(json ?? '');
  } catch (error) {
    const text = `Could not read the record ${name}: the label ${RECORD_PAYLOAD_LABEL} does not contain valid JSON, probably because it was edited manually. Restore the label, or remove the record with \`docker config rm ${name}\`.`;
    throw new OperatingError('refused', 'RecordBroken', text, error);
  }
}
