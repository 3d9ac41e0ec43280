/**
 * The operator service and network for a new installation. They match what `docker stack deploy`
 * creates from `manifests/pgswarm.yaml`, which documents each setting.
 */
import { withDefaultImageTag } from '../services/image-name';
import { CONTROL_NETWORK, METRICS_PORT, OPERATOR_SERVICE, OPERATOR_STACK } from '../../base/names';
import { type ServiceSpec } from './service-spec';

const SECOND_NS = 1e9;
const MEBIBYTE = 1024 ** 2;
/** Marks an object as part of the stack, so that `docker stack rm` removes it. */
export const STACK_LABELS = { 'com.docker.stack.namespace': OPERATOR_STACK };
/** The label that holds the image name as the user wrote it. */
export const IMAGE_LABEL = 'com.docker.stack.image';

export const buildInitialOperatorService = (image: string): ServiceSpec => ({
  Name: OPERATOR_SERVICE,
  Labels: { [IMAGE_LABEL]: image, ...STACK_LABELS },
  TaskTemplate: {
    ContainerSpec: {
      Image: withDefaultImageTag(image),
      Labels: STACK_LABELS,
      Args: ['operator'],
      Env: [
        'PGSWARM_HISTORY=/var/lib/pgswarm/history',
        'PGSWARM_LOG_LEVEL=info',
        `PGSWARM_METRICS_PORT=${METRICS_PORT}`,
        'PGSWARM_NODE={{.Node.Hostname}}',
      ],
      User: 'root',
      // `docker stack deploy` sends an empty object. Without it, a later deployment would detect a
      // change.
      Privileges: {},
      Mounts: [
        { Type: 'bind', Source: '/var/run/docker.sock', Target: '/var/run/docker.sock' },
        { Type: 'tmpfs', Target: '/run/pgswarm' },
        {
          Type: 'volume',
          Source: 'pgswarm_history',
          Target: '/var/lib/pgswarm/history',
          VolumeOptions: { Labels: STACK_LABELS },
        },
      ],
      StopGracePeriod: 15 * SECOND_NS,
    },
    Resources: {
      Limits: { MemoryBytes: 512 * MEBIBYTE },
      Reservations: { MemoryBytes: 64 * MEBIBYTE },
    },
    RestartPolicy: { Condition: 'any', Delay: 2 * SECOND_NS },
    Placement: { Constraints: ['node.role == manager'] },
    Networks: [{ Target: CONTROL_NETWORK, Aliases: ['operator'] }],
  },
  Mode: { Global: {} },
  UpdateConfig: { Parallelism: 1, FailureAction: 'rollback', Order: 'stop-first' },
  EndpointSpec: { Mode: 'dnsrr' },
});

/** The MTU that Docker assumes for the network between the nodes. */
export const DEFAULT_MTU = 1500;
/** The network option that sets the MTU in bytes. */
export const NETWORK_MTU_OPTION = 'com.docker.network.driver.mtu';

/**
 * The network shared by operators and instance managers. Set `mtu` if the underlying network's MTU
 * is below the default.
 */
export const controlNetworkSpec = (mtu: number | undefined): object => ({
  Name: CONTROL_NETWORK,
  Driver: 'overlay',
  Attachable: true,
  Labels: STACK_LABELS,
  ...(mtu === undefined ? {} : { Options: { [NETWORK_MTU_OPTION]: String(mtu) } }),
});
