import { createHmac } from 'node:crypto';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { jsonResponse } from '../../../src/adapters/control/json-http';
import { createWebhookServer } from '../../../src/adapters/git/webhook';

const SECRET = 'a long secret';
const BODY = JSON.stringify({ ref: 'refs/heads/main' });
const signed = (secret: string, body = BODY): Record<string, string> => ({
  'x-hub-signature-256': `sha256=${createHmac('sha256', secret).update(body).digest('hex')}`,
});

describe('the webhook', () => {
  let server: Server;
  let url: string;
  let pushes = 0;
  let secret = SECRET;

  beforeEach(async () => {
    pushes = 0;
    secret = SECRET;
    server = createWebhookServer({
      // Secret files usually end with a newline.
      secret: () => Promise.resolve(`${secret}\n`),
      pushed: () => {
        pushes += 1;
        return Promise.resolve(jsonResponse({}));
      },
      refused: () => undefined,
      log: createLogger({ silent: true }),
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/webhook`;
  });

  afterEach(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });

  const post = async (headers: Record<string, string>, body = BODY): Promise<number> =>
    (await fetch(url, { method: 'POST', headers, body })).status;

  it('accepts GitHub and Gitea signatures and GitLab tokens', async () => {
    expect(await post(signed(SECRET))).to.equal(202);
    expect(await post({ 'x-gitlab-token': SECRET })).to.equal(202);
    expect(pushes).to.equal(2);
  });

  it('rejects other requests without triggering a poll', async () => {
    expect(await post(signed('another secret'))).to.equal(401);
    expect(await post(signed(SECRET), `${BODY} `)).to.equal(401);
    expect(await post({ 'x-hub-signature-256': 'sha256=' })).to.equal(401);
    expect(await post({ 'x-gitlab-token': 'a long secre' })).to.equal(401);
    expect(await post({})).to.equal(401);
    expect((await fetch(url, { headers: signed(SECRET) })).status).to.equal(405);
    expect((await fetch(url.replace('webhook', 'x'), { method: 'POST' })).status).to.equal(404);
    expect(pushes).to.equal(0);
  });

  it('rejects all requests if the secret is empty', async () => {
    secret = '';
    expect(await post(signed(''))).to.equal(401);
    expect(await post({ 'x-gitlab-token': '' })).to.equal(401);
    expect(pushes).to.equal(0);
  });

  it("accepts bodies up to GitHub's size limit", async () => {
    const large = 'x'.repeat(2 * 1024 ** 2);
    expect(await post(signed(SECRET, large), large)).to.equal(202);
    const tooLarge = 'x'.repeat(26 * 1024 ** 2);
    // The server responds before the body is sent, so the client may see a connection error
    // instead.
    const status = await post(signed(SECRET, tooLarge), tooLarge).catch(() => 413);
    expect(status).to.equal(413);
    expect(pushes).to.equal(1);
  });
});
