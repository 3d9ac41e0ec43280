/** A web UI client that logs in with the link from `pgswarm page` and reads the event stream. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from 'chai';
import { type DashboardData, type DashboardUpdate } from '../../src/core/reporting/overview';

/** The browser module that applies stream updates. */
interface PageScript {
  readonly applyChange: (before: DashboardData | null, change: DashboardUpdate) => DashboardData;
}

export interface Address {
  /** `http://host:port` */
  readonly origin: string;
  readonly token: string;
}

const PATIENCE_MS = 30_000;

export interface PageVisitor {
  /** Waits for an overview that satisfies `isShown`. */
  shows(isShown: (overview: DashboardData) => boolean): Promise<void>;
  close(): void;
}

export async function openPage(link: string): Promise<PageVisitor> {
  const { origin, hash } = new URL(link);
  const token = new URLSearchParams(hash.slice(1)).get('token') ?? '';
  expect((await fetch(origin)).status, 'without a login').to.equal(401);
  const gone = new AbortController();
  const overviews = watchPage({ origin, token }, '', gone.signal);
  return {
    shows: async (isShown) => {
      const deadline = setTimeout(() => gone.abort(), PATIENCE_MS);
      try {
        for (;;) {
          const next = await overviews.next();
          if (next.done === true) throw new Error('the stream has ended');
          if (isShown(next.value)) return;
        }
      } finally {
        clearTimeout(deadline);
      }
    },
    close: () => gone.abort(),
  };
}

/** Runs `pgswarm page --tunnel` until the visitor is closed. */
export async function openPageThroughTunnel(dockerHost: string): Promise<PageVisitor> {
  const command = spawn(
    process.execPath,
    [join(__dirname, '../../dist/main.js'), 'page', '--tunnel'],
    {
      env: { ...process.env, DOCKER_HOST: dockerHost },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  );
  try {
    const first = await createInterface(command.stdout)[Symbol.asyncIterator]().next();
    const link = String(first.value);
    expect(link).to.match(/^http:\/\/127\.0\.0\.1:/);
    const visitor = await openPage(link);
    const close = (): void => {
      visitor.close();
      command.kill('SIGINT');
    };
    return { ...visitor, close };
  } catch (error) {
    command.kill('SIGINT');
    throw error;
  }
}

/** Yields each overview, with details for `cluster`. An empty name selects the only cluster. */
export async function* watchPage(
  { origin, token }: Address,
  cluster: string,
  signal: AbortSignal,
): AsyncGenerator<DashboardData, void> {
  const form = { method: 'POST', body: new URLSearchParams({ token }), signal } as const;
  const login = await fetch(`${origin}/login`, { ...form, redirect: 'manual' });
  const cookie = login.headers.get('set-cookie') ?? '';
  const events = `${origin}/events?cluster=${encodeURIComponent(cluster)}`;
  const stream = await fetch(events, { headers: { cookie }, signal });
  expect(stream.status, 'with a login').to.equal(200);
  const { applyChange } = (await import('../../src/page/stream.mjs')) as unknown as PageScript;
  let shown: DashboardData | null = null;
  for await (const change of changesIn(stream.body!)) {
    shown = applyChange(shown, change);
    yield shown;
  }
}

async function* changesIn(body: ReadableStream<Uint8Array>): AsyncGenerator<DashboardUpdate> {
  let text = '';
  const decoder = new TextDecoder();
  for await (const chunk of body as unknown as AsyncIterable<Uint8Array>) {
    text += decoder.decode(chunk, { stream: true });
    const events = text.split('\n\n');
    text = events.pop() ?? '';
    for (const event of events) {
      // Skip `trouble` events, which contain only a message for the user.
      const data = /^data: (.*)$/.exec(event)?.[1];
      if (data !== undefined) yield JSON.parse(data) as DashboardUpdate;
    }
  }
}
