/** A cluster whose servers change. */
import { type Deployment } from './deployment';

export const ASYNCHRONOUS = 'replication: { synchronous: false }';
export const REQUIRED = 'replication: { synchronous: { number: 1, durability: required } }';

/** `servers` has the form `pg1@n1 pg2@n2`. `more` contains further fields of the spec. */
export function formatClusterFile(
  cluster: string,
  primary: string,
  servers: string,
  more: readonly string[] = [],
): string {
  const entries = servers
    .split(' ')
    .map((each) => each.replace(/(.*)@(.*)/, '{ name: $1, node: { hostname: $2 } }'));
  return `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${cluster} }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 32MB } }
  primary: ${primary}
  servers: [${entries.join(', ')}]
${more.map((line) => `  ${line}`).join('\n')}
`;
}

/** The URI stays valid when the servers move. */
export async function buildUriForAllNodes(
  deployment: Deployment,
  cluster: string,
): Promise<string> {
  const { lab } = deployment;
  const uri = (await deployment.mustPgswarm('connect', cluster, '--with-password')).trim();
  const hosts = lab.nodes().map((node) => `${lab.address(node)}:5432`);
  return `${uri.replace(/@.*/, '')}@${hosts.join(',')}/app?target_session_attrs=read-write`;
}

/** `pgswarm delete` keeps the volumes of servers that were removed earlier. */
export async function deleteWithRemovedServers(
  deployment: Deployment,
  cluster: string,
): Promise<void> {
  const { lab } = deployment;
  await deployment.clear();
  const remove = `docker volume ls -q -f name=pgswarm.${cluster}. | xargs -r docker volume rm`;
  for (const node of lab.nodes()) await lab.exec(node, ['sh', '-c', remove]);
}
