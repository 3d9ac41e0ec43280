/** Drivers and browsers still send time zone names that Debian packages separately. */
import { expect } from 'chai';
import { Client } from 'pg';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

/** The local time in each zone at noon UTC on 15 January 2026. */
const LOCAL_TIMES = {
  'Asia/Calcutta': '17:30',
  'Asia/Saigon': '19:00',
  'America/Buenos_Aires': '09:00',
  'Europe/Kiev': '14:00',
  'US/Eastern': '07:00',
  'US/Pacific': '04:00',
  CET: '13:00',
};

describe("the image's time zones", () => {
  let server: BareServer | undefined;

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    server = await BareServer.create(binDirectory);
    await server.start();
  });

  after(async () => {
    await server?.quiet();
    server?.remove();
  });

  for (const [zone, time] of Object.entries(LOCAL_TIMES)) {
    it(`include ${zone}, which a client can request at login`, async () => {
      const { socketDirectory: host, port } = server!.address;
      const client = new Client({ host, port, user: 'postgres', options: `-c TimeZone=${zone}` });
      await client.connect();
      try {
        const query = "select to_char(timestamptz '2026-01-15 12:00Z', 'HH24:MI') as time";
        expect((await client.query(query)).rows).to.deep.equal([{ time }]);
      } finally {
        await client.end();
      }
    });
  }
});
