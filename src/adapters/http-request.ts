/** Sends a request to a user's service. Redirects are not followed, because they could leak a token. */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { rootCertificates } from 'node:tls';
import { createHttpAgents, type HttpRoute } from './stores/http-agents';

const CONNECT_MS = 10_000;
const MAX_EXPLANATION_LENGTH = 200;

export interface HttpRefusal {
  readonly status: number;
  readonly message: string;
}

/** Returns null if the service has accepted the request. The CAs are trusted beside the public ones. */
export async function sendHttpRequest(
  url: string,
  { proxy, caCertificates: own, ...options }: RequestOptions & HttpRoute,
  body: string,
): Promise<HttpRefusal | null> {
  const isSecure = /^https:/i.test(url);
  const caCertificates = own && [...rootCertificates, own].join('\n');
  const agent = createHttpAgents({ proxy, caCertificates }, CONNECT_MS)[
    isSecure ? 'httpsAgent' : 'httpAgent'
  ];
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      (isSecure ? httpsRequest : httpRequest)(url, { ...options, agent }, resolve)
        .on('error', reject)
        .end(body);
    });
    const status = response.statusCode ?? 0;
    const explanation = status >= 400 ? await readExplanation(response, url) : '';
    response.destroy();
    if (status >= 200 && status < 300) return null;
    return {
      status,
      message: `the server returned HTTP ${status}${explanation && `: ${explanation}`}`,
    };
  } finally {
    agent.destroy();
  }
}

/** Omits a web page, and any text that repeats a part of the URL, which is a credential. */
async function readExplanation(response: IncomingMessage, url: string): Promise<string> {
  let text = '';
  for await (const part of response.setEncoding('utf8')) {
    text += part as string;
    if (text.length > MAX_EXPLANATION_LENGTH) return '';
  }
  const { password, pathname, search } = new URL(url);
  const secrets = `${password} ${pathname} ${search}`.match(/\w{4,}/g) ?? [];
  return ['<', ...secrets].some((each) => text.includes(each))
    ? ''
    : text.replaceAll(/\p{C}+/gu, ' ').trim();
}

/** Returns the proxy that Git would use for the URL. */
export function findEnvironmentProxy(url: string, environment = process.env): string | undefined {
  const read = (name: string): string => environment[name] ?? environment[name.toUpperCase()] ?? '';
  const { protocol, hostname } = new URL(url);
  const isExempt = read('no_proxy')
    .toLowerCase()
    .split(/[\s,]+/)
    .some((name) => name === '*' || `.${hostname}`.endsWith(name.replace(/^\.?/, '.')));
  const proxy = read(`${protocol.slice(0, -1)}_proxy`);
  if (isExempt || proxy === '') return undefined;
  return proxy.includes('://') ? proxy : `http://${proxy}`;
}
