/** Connects the overlay monitor to the network and to Swarm. */
import { ProbeSocket } from '../adapters/control/overlay-probes';
import { type SigningKeys } from '../adapters/control/signing';
import { type Docker } from '../adapters/swarm/docker';
import { listRunningOperators } from '../adapters/swarm/operators';
import { OPERATOR_PORT } from '../core/base/names';
import { OverlayMonitor, type OverlayMonitorPorts } from './overlay-monitor';

/** The MTU of an overlay network with Docker's default settings. */
const DEFAULT_OVERLAY_MTU = 1450;

interface OverlayOptions extends Pick<OverlayMonitorPorts, 'self' | 'clock' | 'log' | 'onView'> {
  readonly docker: Docker;
  readonly mtu: number | null;
  readonly keys: () => SigningKeys | null;
}

export interface Overlay {
  readonly monitor: OverlayMonitor;
  readonly close: () => void;
}

export function openOverlay({ docker, mtu, keys, ...ports }: OverlayOptions): Overlay {
  const socket = new ProbeSocket({
    host: ports.self.address,
    port: OPERATOR_PORT,
    mtu: mtu ?? DEFAULT_OVERLAY_MTU,
    keys,
    log: ports.log,
    onProbe: (address, probe) => monitor.receive(address, probe),
  });
  const monitor: OverlayMonitor = new OverlayMonitor({
    ...ports,
    listOperators: () => listRunningOperators(docker),
    send: (address, probe) => socket.send(address, probe),
    isReachable: (address) => socket.isReachable(address),
  });
  const close = (): void => {
    monitor.stop();
    socket.close();
  };
  return { monitor, close };
}
