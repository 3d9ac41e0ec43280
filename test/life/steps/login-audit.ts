/** A trigger that writes on every login, including those to servers that no standby follows. */
import { Difference, type Life } from '../life';

/** The test's own sessions are exempt, because their full-page images would repair a standby. */
const AUDIT = `
drop schema if exists audit cascade;
create schema audit;
create table audit.logins (at timestamptz, program text);
create index on audit.logins (at);
create table audit.totals as select 0 as logins;
create function audit.note() returns event_trigger language plpgsql as $$ begin
  if session_user <> 'postgres' or current_setting('application_name') = 'life'
    or current_setting('transaction_read_only')::bool then return; end if;
  insert into audit.logins values (clock_timestamp(), current_setting('application_name'));
  update audit.totals set logins = logins + 1;
end $$;
create event trigger audit on login execute function audit.note()`;

const ROWS = `select array(select program from audit.logins order by at) as logins,
  array(select logins from audit.totals) as totals`;

export async function beginAudit(life: Life): Promise<void> {
  await life.sql('app', AUDIT);
  life.reached.add('an upgrade with a login trigger');
}

/** No client has logged in, so every server must still have the initial rows. */
export async function checkAudit({ place, wanted }: Life): Promise<void> {
  const found: string[] = [];
  for (const server of wanted.servers) {
    found.push(`${server}: ${JSON.stringify(await place.sessions.query(server, 'app', ROWS))}`);
  }
  if (found.every((each) => each.endsWith('[{"logins":[],"totals":[0]}]'))) return;
  throw new Difference(`rows changed without a client:\n${found.join('\n')}`);
}
