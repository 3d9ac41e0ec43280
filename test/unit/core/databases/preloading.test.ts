import { expect } from 'chai';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import { withCronDefaults } from '../../../../src/core/databases/schedulers';
import { document } from '../../../support/documents';

describe('preloading', () => {
  const parametersFor = (
    extensions: readonly string[],
    parameters: Record<string, string> = {},
  ): unknown => {
    const { spec, ...file } = document();
    const databases = [{ name: 'plain' }, { name: 'shop', extensions: [...extensions] }];
    const postgres = { ...spec.postgres, parameters };
    return applySpecDefaults({ ...file, spec: { ...spec, postgres, databases } }).postgres
      .parameters;
  };

  it('adds nothing for ordinary extensions', () => {
    expect(parametersFor(['pgcrypto', 'vector'])).to.eql({});
  });

  it("adds the libraries of declared extensions, and pg_cron's database", () => {
    expect(parametersFor(['pg_cron', 'timescaledb=2.19.3'])).to.eql({
      shared_preload_libraries: 'timescaledb,pg_cron',
      'cron.database_name': 'shop',
    });
  });

  it('accepts pgvector as the name of the extension vector', () => {
    const { spec, ...file } = document();
    const databases = [{ name: 'shop', extensions: ['pgvector', 'pgvector=0.8.0', 'pgvectors'] }];
    const [shop] = applySpecDefaults({ ...file, spec: { ...spec, databases } }).databases!;
    expect(shop!.extensions).to.eql(['vector', 'vector=0.8.0', 'pgvectors']);
  });

  it("runs pg_cron's jobs in background workers, unless the file configures that", () => {
    const cron = { shared_preload_libraries: 'pg_cron' };
    const defaults = { 'cron.use_background_workers': 'on', max_worker_processes: '16' };
    expect(withCronDefaults({})).to.eql({});
    expect(withCronDefaults(cron)).to.eql({ ...cron, ...defaults });
    for (const own of [
      { 'cron.host': '/run/pgswarm' },
      { 'cron.use_background_workers': 'off', max_worker_processes: '4' },
    ]) {
      expect(withCronDefaults({ ...cron, ...own })).to.eql({ ...cron, ...own });
    }
  });

  it("keeps the user's libraries and spelling", () => {
    expect(parametersFor(['pgaudit'], { Shared_Preload_Libraries: 'auto_explain' })).to.eql({
      Shared_Preload_Libraries: 'auto_explain,pgaudit',
    });
  });

  it('leaves a file that already preloads its extensions unchanged', () => {
    const parameters = {
      shared_preload_libraries: '"$libdir/pg_cron.so", pg_stat_statements',
      'cron.database_name': 'other',
    };
    expect(parametersFor(['pg_cron', 'pg_stat_statements'], parameters)).to.eql(parameters);
  });
});
