/** A minimal S3 server that lists objects without storing them, and keeps new objects in memory. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';

/** The listed size of an object that has no content here. */
const SYNTHETIC_BYTES = 1000;

export function createSyntheticStore(synthetic: readonly string[]): Server {
  const stored = new Map<string, Buffer>();

  function list(query: URLSearchParams): string {
    const prefix = query.get('prefix') ?? '';
    const isComplete = synthetic[0]?.startsWith(prefix) === true;
    const start = Number(query.get('continuation-token') ?? 0);
    const pageSize = Number(query.get('max-keys') ?? 1000);
    const isLast = !isComplete || start >= synthetic.length;
    const names = isLast
      ? [...stored.keys()].filter((name) => name.startsWith(prefix))
      : synthetic.slice(start, start + pageSize);
    const contents = names.map(
      (name) =>
        `<Contents><Key>${name}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>&quot;${'0'.repeat(32)}&quot;</ETag>` +
        `<Size>${stored.get(name)?.length ?? SYNTHETIC_BYTES}</Size><StorageClass>STANDARD</StorageClass></Contents>`,
    );
    const next = isLast ? '' : `<NextContinuationToken>${start + pageSize}</NextContinuationToken>`;
    return `<?xml version="1.0"?><ListBucketResult><IsTruncated>${String(!isLast)}</IsTruncated>${next}${contents.join('')}</ListBucketResult>`;
  }

  async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://store');
    const name = decodeURIComponent(pathname).split('/').slice(2).join('/');
    const body = await buffer(request);
    if (request.method === 'PUT') stored.set(name, body);
    else if (request.method === 'DELETE') stored.delete(name);
    response.setHeader('ETag', '"0"');
    if (request.method !== 'GET') response.end();
    else response.end(name === '' ? list(searchParams) : stored.get(name));
  }

  return createServer((request, response) => void respond(request, response));
}
