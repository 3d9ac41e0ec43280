/** Parses the secret that lists the receivers. Its URLs are credentials, so no message repeats them. */
import { isProxyUrl } from '../../backups/off-site/secret';

const CERTIFICATE = /^[ \t]*-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----/gm;
const PROXY_LINE = /^[ \t]*proxy[ \t=]+(\S*).*/im;
const RECEIVER_KINDS = ['json', 'slack', 'discord', 'ntfy', 'heartbeat'] as const;
const MAX_RECEIVERS = 10;

export interface Receiver {
  readonly kind: (typeof RECEIVER_KINDS)[number];
  readonly url: string;
  /** Identifies the receiver to users, such as `slack at hooks.slack.com (line 1)`. */
  readonly name: string;
  readonly proxy?: string;
  /** PEM certificates that are trusted in addition to the public CAs. */
  readonly caCertificates?: string;
}

/** Returns the receivers, or a description of the first mistake. */
export function parseReceivers(text: string): readonly Receiver[] | string {
  const proxy = PROXY_LINE.exec(text.trimStart())?.[1];
  if (proxy !== undefined && !isProxyUrl(proxy)) {
    return 'the proxy must be a URL such as http://proxy.example.com:3128';
  }
  const caCertificates = text
    .match(CERTIFICATE)
    ?.join('\n')
    .replaceAll(/^[ \t]+/gm, '');
  // The line breaks stay, because messages name line numbers.
  const lines = text
    .replaceAll(CERTIFICATE, (block) => block.replaceAll(/.+/g, ''))
    .replace(PROXY_LINE, '');
  const receivers = parseReceiverLines(lines, proxy === undefined ? {} : { proxy });
  if (typeof receivers === 'string' || caCertificates === undefined) return receivers;
  return receivers.map((receiver) => ({ ...receiver, caCertificates }));
}

function parseReceiverLines(
  text: string,
  route: Pick<Receiver, 'proxy'>,
): readonly Receiver[] | string {
  const receivers: Receiver[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    const [word = '', url = '', ...rest] = line.trim().split(/\s+/);
    if (word === '' || word.startsWith('#')) continue;
    const where = `line ${index + 1}`;
    const kind = RECEIVER_KINDS.find((each) => each === word.toLowerCase());
    if (kind === undefined) return `${where} must begin with one of: ${RECEIVER_KINDS.join(', ')}`;
    const isDirect = rest[0] === 'direct';
    const hasExtra = rest[Number(isDirect)]?.startsWith('#') === false;
    if (hasExtra || !/^https?:\/\//i.test(url) || !URL.canParse(url)) {
      return `${where} must have one HTTP or HTTPS URL after "${kind}"`;
    }
    receivers.push({
      kind,
      url,
      name: `${kind} at ${new URL(url).host} (${where})`,
      ...(isDirect ? {} : route),
    });
    if (receivers.length > MAX_RECEIVERS) return `there are more than ${MAX_RECEIVERS} receivers`;
  }
  return receivers.length === 0 ? 'there is no receiver' : receivers;
}
