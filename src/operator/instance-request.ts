/** Sends a request to an instance manager on behalf of the CLI. */
import { SignedHttpClient } from '../adapters/control/signed-client';
import { decodeControlKey } from '../adapters/keys';
import { errorMessage, OperatingError } from '../core/base/errors';
import { PEER_PORT, serviceName } from '../core/base/names';
import { type Reason } from '../core/base/reasons';

export interface InstanceRequest {
  readonly cluster: string;
  readonly server: string;
  /** The cluster's control key. */
  readonly control: string;
  readonly path: string;
  readonly fields?: object;
  readonly timeoutMs: number;
  /** The code and the beginning of the message of any error. */
  readonly failure: { readonly code: Reason; readonly attempted: string };
}

export async function askInstance(request: InstanceRequest): Promise<unknown> {
  const { cluster, server, control, path, fields, timeoutMs } = request;
  const { code, attempted } = request.failure;
  const exchange = new SignedHttpClient(cluster, decodeControlKey({ control }));
  const at = { host: serviceName(cluster, server), port: PEER_PORT };
  const { status, body } = await exchange
    .request(at, { path, body: JSON.stringify({ to: server, ...fields }), timeoutMs })
    .catch((error: unknown) => {
      throw new OperatingError('transient', code, `${attempted}: ${errorMessage(error)}`, error);
    })
    .finally(() => exchange.close());
  if (status === 200) return JSON.parse(body);
  const { message } = JSON.parse(body) as { readonly message: string };
  const remedy = status === 404 ? `. Upgrade the servers: pgswarm upgrade ${cluster}` : '';
  throw new OperatingError('refused', code, `${attempted}: ${message}${remedy}`);
}
