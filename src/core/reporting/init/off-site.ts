/** Translates the URL of `pgswarm init --off-site` into the fields of `archive.remote`. */
import { quoteForMessage } from '../../model/spec/findings';
import { createInitError } from './plan';

export type OffSiteFields = Readonly<Record<string, unknown>>;

const FORMS =
  's3://BUCKET/PREFIX, azure://ACCOUNT/CONTAINER/PREFIX, sftp://USER@HOST/PATH?hostKey=KEY or volume://NAME';

/** Query parameters become further fields of the store. The cluster file's validation checks them. */
export function parseOffSiteUrl(text: string): OffSiteFields {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || url.hostname === '') throw invalid(`use the form ${FORMS}`);
  if (url.password !== '') throw invalid('credentials belong in a Docker secret');
  const { protocol, hostname: host, port, username, pathname, search } = url;
  // A plus sign is part of a host key, not an encoded space.
  const more = Object.fromEntries(new URLSearchParams(search.replaceAll('+', '%2B')));
  const path = decode(pathname).split('/').filter(Boolean);
  switch (protocol) {
    case 's3:':
      if (port !== '') throw invalid('name the server with ?endpoint=https://HOST:PORT');
      return { s3: { bucket: host, ...prefixOf(path), ...more } };
    case 'azure:':
      return { azure: { account: host, container: path[0], ...prefixOf(path.slice(1)), ...more } };
    case 'sftp:': {
      // As in curl's and Git's URLs, `/~/` begins a path in the user's home directory.
      const directory = decode(pathname).replace(/^\/~(?=\/|$)/, '~');
      const address = { host, ...(port === '' ? {} : { port: Number(port) }) };
      return { sftp: { ...address, user: decode(username), path: directory, ...more } };
    }
    case 'volume:':
      return { volume: host };
    default:
      throw invalid(`the scheme ${quoteForMessage(protocol)} is unknown; use the form ${FORMS}`);
  }
}

const prefixOf = (path: readonly string[]): { readonly prefix?: string } =>
  path.length === 0 ? {} : { prefix: path.join('/') };

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid('a percent sign must be written as %25');
  }
}

const invalid = (cause: string): Error =>
  createInitError('InvalidOffSite', `invalid --off-site URL: ${cause}.`);
