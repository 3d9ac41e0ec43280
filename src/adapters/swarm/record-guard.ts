/** Docker refuses to remove a config that a service refers to, even if the service has no tasks. */
import { isDeepStrictEqual } from 'node:util';
import { CLUSTER_LABEL, RECORD_GUARD_SERVICE } from '../../core/base/names';
import { type StoredRecord } from '../../core/model/ports';
import { CLUSTER_UID_LABEL } from '../../core/swarm/services/desired';
import { type Docker } from './docker';
import { type ServiceResponse } from './responses';

const listServices = async (docker: Docker, filters: object): Promise<readonly ServiceResponse[]> =>
  (await docker.get('/services', { query: { filters } })) as readonly ServiceResponse[];

/** Protects exactly these records. Without any, the service is removed. */
export async function protectRecords(
  docker: Docker,
  records: readonly StoredRecord<unknown>[],
): Promise<void> {
  const found = await listServices(docker, { name: [RECORD_GUARD_SERVICE] });
  const present = found.find(({ Spec }) => Spec.Name === RECORD_GUARD_SERVICE);
  const listed = present?.Spec.TaskTemplate.ContainerSpec?.Configs ?? [];
  if (
    isDeepStrictEqual(
      listed.map(({ ConfigID }) => ConfigID),
      records.map(({ id }) => id),
    )
  ) {
    return;
  }
  const Configs = records.map(({ id, name }) => ({
    ConfigID: id,
    ConfigName: name,
    File: { Name: name, UID: '0', GID: '0', Mode: 0o400 },
  }));
  // The service is not part of the stack, because `docker stack deploy --prune` would remove it.
  // The image name is reserved, so nothing runs even if the service is scaled up.
  const body = {
    Name: RECORD_GUARD_SERVICE,
    TaskTemplate: { ContainerSpec: { Image: 'scratch', Configs } },
    Mode: { Replicated: { Replicas: 0 } },
  };
  if (present === undefined) await docker.post('/services/create', { body });
  else if (records.length === 0) await docker.delete(`/services/${present.ID}`);
  else {
    await docker.post(`/services/${present.ID}/update`, {
      query: { version: present.Version.Index },
      body,
    });
  }
}

/** Returns the UID of each cluster that has services, by name. */
export async function listDeployedClusters(docker: Docker): Promise<ReadonlyMap<string, string>> {
  const services = await listServices(docker, { label: [CLUSTER_LABEL, CLUSTER_UID_LABEL] });
  return new Map(
    services.map(({ Spec: { Labels } }) => [
      Labels?.[CLUSTER_LABEL] ?? '',
      Labels?.[CLUSTER_UID_LABEL] ?? '',
    ]),
  );
}
