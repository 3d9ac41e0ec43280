import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { enablePskTls } from '../../../src/adapters/control/encryption';
import { ControlClient } from '../../../src/adapters/control/client';
import {
  signatureMatches,
  NONCE_HEADER,
  signResponse,
  SIGNATURE_HEADER,
  signRequest,
} from '../../../src/adapters/control/signing';
import { type Report } from '../../../src/core/model/protocol';

const KEY = Buffer.from('the key of the cluster');
const REPORT = { cluster: 'orders', server: 'pg1' } as unknown as Report;

type Behaviour =
  | { readonly kind: 'lead' }
  | { readonly kind: 'follow'; readonly leader: () => string | null }
  | { readonly kind: 'forge' }
  | { readonly kind: 'fail' }
  | { readonly kind: 'lead'; readonly after: Promise<unknown> }
  | { readonly kind: 'silent' };

/** A fake operator with configurable behaviour that counts its requests. */
class FakeOperator {
  asked = 0;
  behaviour: Behaviour;
  readonly #server: Server;

  constructor(behaviour: Behaviour) {
    this.behaviour = behaviour;
    this.#server = createServer((request, response) => {
      let body = '';
      request.on('data', (part: Buffer) => (body += part.toString()));
      request.on('end', () => {
        const nonce = String(request.headers[NONCE_HEADER]);
        const path = request.url ?? '';
        this.asked += 1;
        const expected = signRequest(KEY, { method: 'POST', path, nonce, body });
        const isSigned = signatureMatches(expected, String(request.headers[SIGNATURE_HEADER]));
        const [status, answer] = isSigned ? this.#answer() : [401, ''];
        if (status === 0) return;
        const key = this.behaviour.kind === 'forge' ? Buffer.from('another key') : KEY;
        response.setHeader(SIGNATURE_HEADER, signResponse(key, nonce, status, answer));
        const after = 'after' in this.behaviour ? this.behaviour.after : Promise.resolve();
        void after.then(() => response.writeHead(status).end(answer));
      });
    });
    enablePskTls(this.#server, () => KEY);
  }

  async listen(): Promise<this> {
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    return this;
  }

  get endpoint(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  #answer(): readonly [number, string] {
    switch (this.behaviour.kind) {
      case 'lead':
      case 'forge':
        return [200, JSON.stringify({ assignment: { server: 'pg1', by: this.endpoint } })];
      case 'follow':
        return [421, JSON.stringify({ notLeader: true, leader: this.behaviour.leader() })];
      case 'fail':
        return [500, 'no'];
      case 'silent':
        return [0, ''];
    }
  }
}

describe('the control client', () => {
  let operators: FakeOperator[] = [];
  let client: ControlClient;
  /** The timeout is long by default, to tolerate a busy machine. Tests of timeouts shorten it. */
  let broadcastDelayMs: number;

  beforeEach(() => {
    broadcastDelayMs = 10_000;
  });

  async function among(...behaviours: readonly Behaviour[]): Promise<readonly FakeOperator[]> {
    operators = await Promise.all(
      behaviours.map(async (each) => await new FakeOperator(each).listen()),
    );
    client = new ControlClient({
      cluster: 'orders',
      key: KEY,
      operators: operators.map(({ endpoint }) => endpoint).join(','),
      operatorPort: 7700,
      timeouts: { broadcastDelayMs, totalMs: 2 * broadcastDelayMs },
    });
    return operators;
  }
  const answeredBy = async (): Promise<unknown> => (await client.sendHeartbeat(REPORT)).assignment;
  const failure = async (): Promise<string> =>
    await client.sendHeartbeat(REPORT).then(
      () => 'none',
      (error: unknown) => (error as Error).message,
    );

  afterEach(() => {
    client.close();
    for (const operator of operators) operator.close();
  });

  const lead: Behaviour = { kind: 'lead' };
  const follow: Behaviour = { kind: 'follow', leader: () => null };

  it('finds the leader among the operators', async () => {
    const [, leader] = await among(follow, lead, { kind: 'fail' });
    expect(await answeredBy()).to.have.property('by', leader!.endpoint);
  });

  it('sends later heartbeats only to the leader', async () => {
    const [other, leader] = await among(follow, lead);
    for (let beat = 0; beat < 3; beat += 1) await client.sendHeartbeat(REPORT);
    expect([other!.asked, leader!.asked]).to.deep.equal([1, 3]);
  });

  it('computes a stable digest of the assignment', async () => {
    await among(lead);
    const [first, second] = [
      await client.sendHeartbeat(REPORT),
      await client.sendHeartbeat(REPORT),
    ];
    expect(first.digest)
      .to.match(/^[0-9a-f]{64}$/)
      .and.to.equal(second.digest);
  });

  it('follows a redirect to a previously unknown leader', async () => {
    const leader = await new FakeOperator(lead).listen();
    await among({ kind: 'follow', leader: () => leader.endpoint });
    operators.push(leader);
    expect(await answeredBy()).to.have.property('by', leader.endpoint);
  });

  it('finds the new leader after the previous leader steps down', async () => {
    const [first, second] = await among(lead, follow);
    await client.sendHeartbeat(REPORT);
    first!.behaviour = { kind: 'follow', leader: () => second!.endpoint };
    second!.behaviour = lead;
    expect(await answeredBy()).to.have.property('by', second!.endpoint);
  });

  it('does not follow a redirect loop', async () => {
    const [first, second] = await among(lead, follow);
    await client.sendHeartbeat(REPORT);
    first!.behaviour = { kind: 'follow', leader: () => second!.endpoint };
    second!.behaviour = { kind: 'follow', leader: () => first!.endpoint };
    expect(await failure()).to.include('is not the operator leader');
    expect(first!.asked + second!.asked).to.be.lessThan(10);
  });

  it('finds the new leader when the previous leader stops responding', async () => {
    broadcastDelayMs = 500;
    const [first, second] = await among(lead, follow);
    await client.sendHeartbeat(REPORT);
    first!.behaviour = { kind: 'silent' };
    second!.behaviour = lead;
    expect(await answeredBy()).to.have.property('by', second!.endpoint);
  });

  it("accepts a slow leader's response after contacting other operators", async () => {
    broadcastDelayMs = 200;
    const [leader, other] = await among(lead, follow);
    await client.sendHeartbeat(REPORT);
    const isOtherAsked = new Promise((resolve) => {
      other!.behaviour = { kind: 'follow', leader: () => (resolve(true), leader!.endpoint) };
    });
    leader!.behaviour = { kind: 'lead', after: isOtherAsked };
    const askedBefore = leader!.asked;
    expect(await answeredBy()).to.have.property('by', leader!.endpoint);
    expect(leader!.asked - askedBefore).to.equal(1);
  });

  it('finds the new leader when the previous leader is down', async () => {
    const [first, second] = await among(lead, follow);
    await client.sendHeartbeat(REPORT);
    first!.close();
    second!.behaviour = lead;
    expect(await answeredBy()).to.have.property('by', second!.endpoint);
  });

  it('is not delayed by an unresponsive follower', async () => {
    // No timeout can end the request to the follower during this test.
    broadcastDelayMs = 3_600_000;
    const [, leader] = await among({ kind: 'silent' }, lead);
    expect(await answeredBy()).to.have.property('by', leader!.endpoint);
  });

  it('rejects a response signed with a different key', async () => {
    await among({ kind: 'forge' });
    expect(await failure()).to.include('without a valid signature');
  });

  it("reports each operator's error if all requests fail", async () => {
    broadcastDelayMs = 500;
    await among({ kind: 'fail' }, { kind: 'silent' });
    expect(await failure()).to.match(/returned HTTP 500.*; .*(timeout|abort)/is);
  });

  it('cannot watch before a leader is known', async () => {
    await among(lead);
    const question = { cluster: 'orders', server: 'pg1', bootId: 'b', digest: 'd' };
    const watching = client.watch(question, new AbortController().signal);
    expect(await watching.catch((error: unknown) => (error as Error).message)).to.include(
      'operator leader is not known',
    );
  });

  it('watches until the leader responds or the watch is aborted', async () => {
    const [leader] = await among(lead);
    await client.sendHeartbeat(REPORT);
    const question = { cluster: 'orders', server: 'pg1', bootId: 'b', digest: 'd' };
    const news = await client.watch(question, new AbortController().signal);
    expect(news!.assignment).to.have.property('by', leader!.endpoint);
    expect(news!.digest).to.match(/^[0-9a-f]{64}$/);
    leader!.behaviour = { kind: 'silent' };
    const ending = new AbortController();
    const watching = client.watch(question, ending.signal).catch((error: unknown) => error);
    ending.abort();
    expect(await watching).to.have.property('name', 'AbortError');
  });
});
