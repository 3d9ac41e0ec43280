/** Finds endpoints that would keep `docker stack rm` from removing an application's network. */
import { type DiagnosticData } from './diagnostics';
import { type DoctorFinding } from '../../model/doctor-finding';

export const checkStackNetworks = ({
  networks,
  clusters,
}: Pick<DiagnosticData, 'networks' | 'clusters'>): readonly DoctorFinding[] =>
  clusters.flatMap(({ cluster, endpoint }) =>
    (endpoint?.networks ?? []).flatMap(({ name }): DoctorFinding[] => {
      const stack = networks.find((each) => each.name === name)?.stack;
      if (stack === undefined) return [];
      return [
        {
          severity: 'warning',
          code: 'NetworkOwnedByStack',
          what: `The endpoint of ${cluster} uses the network ${name}, which belongs to the stack ${stack}.`,
          why: `\`docker stack rm ${stack}\` would remove the services and then fail, because the network is still in use.`,
          remedy:
            'Create a network with `docker network create --driver overlay NAME`, declare it as external in the stack, and name it in `endpoint.networks`.',
        },
      ];
    }),
  );
