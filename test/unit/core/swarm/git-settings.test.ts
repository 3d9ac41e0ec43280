import { expect } from 'chai';
import {
  isSshRepository,
  parseGitSettings,
} from '../../../../src/core/swarm/installation/git-settings';

const parse = (
  environment: Readonly<Record<string, string>>,
): ReturnType<typeof parseGitSettings> =>
  parseGitSettings(
    Object.fromEntries(
      Object.entries(environment).map(([name, value]) => [`PGSWARM_GIT_${name}`, value]),
    ),
  );

const REPOSITORY = 'https://git.example.com/team/fleet.git';

describe('Git settings', () => {
  it('are absent without a repository', () => {
    expect(parse({ BRANCH: 'main', REPOSITORY: ' ' })).to.deep.equal({ kind: 'none' });
  });

  it('have defaults', () => {
    expect(parse({ REPOSITORY })).to.deep.equal({
      kind: 'settings',
      settings: {
        repository: REPOSITORY,
        branch: 'main',
        path: '',
        pollMs: 30_000,
        tokenFile: null,
        sshKeyFile: null,
        knownHostsFile: null,
        webhook: null,
        statusUrl: null,
        statusHeaderFile: null,
      },
    });
  });

  it('use the configured values', () => {
    const parsed = parse({
      REPOSITORY,
      BRANCH: 'release/1.x',
      PATH: './clusters/prod/',
      POLL: '2s',
      TOKEN_FILE: '/run/secrets/token',
      WEBHOOK_SECRET_FILE: '/run/secrets/hook',
    });
    expect(parsed).to.deep.nested.include({
      'settings.branch': 'release/1.x',
      'settings.path': 'clusters/prod',
      'settings.pollMs': 2_000,
      'settings.webhook': { port: 7703, secretFile: '/run/secrets/hook' },
    });
  });

  const keys = { SSH_KEY_FILE: '/run/secrets/key', KNOWN_HOSTS_FILE: '/run/secrets/hosts' };
  const SOUND: readonly Record<string, string>[] = [
    { REPOSITORY: '/srv/fleet.git' },
    { REPOSITORY: 'git://git.example.com/fleet.git' },
    { REPOSITORY: 'file:///srv/fleet.git' },
    { REPOSITORY: 'https://deploy@git.example.com/fleet.git', TOKEN_FILE: '/run/secrets/token' },
    { REPOSITORY: 'http://127.0.0.1:8080/fleet.git', TOKEN_FILE: '/run/secrets/token' },
    { REPOSITORY: 'http://me@localhost/fleet.git', TOKEN_FILE: '/run/secrets/token' },
    { REPOSITORY: 'http://git.example.com/fleet.git' },
    { REPOSITORY: 'git@git.example.com:team/fleet.git', ...keys },
    { REPOSITORY: 'ssh://git@git.example.com:2222/fleet.git', ...keys },
  ];
  for (const environment of SOUND) {
    it(`are valid with ${environment['REPOSITORY']!}`, () => {
      expect(parse(environment).kind).to.equal('settings');
    });
  }

  const FAULTS: readonly (readonly [Record<string, string>, RegExp])[] = [
    [{ REPOSITORY: 'https://me:hunter2@git.example.com/fleet.git' }, /must not contain a password/],
    [
      { REPOSITORY: 'https://ghp_hunter2@git.example.com/fleet.git' },
      /If the user name is a token/,
    ],
    [
      { REPOSITORY: 'https://me:hun@ter2@git.example.com/fleet.git' },
      /^(?!.*ter2).*not a valid repo/,
    ],
    [{ REPOSITORY: '--upload-pack=touch /tmp/x' }, /is not a valid repository/],
    [{ REPOSITORY: 'ext::sh -c true' }, /is not a valid repository/],
    [{ REPOSITORY: 'fleet' }, /is not a valid repository/],
    [{ REPOSITORY, BRANCH: '--force' }, /not a valid branch/],
    [{ REPOSITORY, BRANCH: 'a..b' }, /not a valid branch/],
    [{ REPOSITORY, BRANCH: 'main:other' }, /not a valid branch/],
    [{ REPOSITORY, PATH: '../etc' }, /points outside/],
    [{ REPOSITORY, POLL: '2' }, /PGSWARM_GIT_POLL.*unit/],
    [{ REPOSITORY, WEBHOOK_SECRET_FILE: '/x', WEBHOOK_PORT: '70000' }, /between 1 and 65535/],
    [{ REPOSITORY, STATUS_URL: 'ftp://example.com/' }, /http:\/\/ or https/],
    [{ REPOSITORY: 'git@git.example.com:fleet.git' }, /both PGSWARM_GIT_SSH_KEY_FILE/],
    [{ REPOSITORY: '/srv/fleet.git', TOKEN_FILE: '/x' }, /only be used with an https/],
    [
      { REPOSITORY: 'http://git.example.com/fleet.git', TOKEN_FILE: '/x' },
      /unencrypted; use https:/,
    ],
    [
      { REPOSITORY: 'http://localhost@git.example.com/x.git', TOKEN_FILE: '/x' },
      /unencrypted; use https:/,
    ],
    [
      { REPOSITORY: 'http://localhost.example.com/x.git', TOKEN_FILE: '/x' },
      /unencrypted; use https:/,
    ],
    [
      { REPOSITORY: 'git@h:x', SSH_KEY_FILE: '/a b', KNOWN_HOSTS_FILE: '/$(id)' },
      /may contain only letters/,
    ],
  ];
  for (const [environment, message] of FAULTS) {
    it(`are refused: ${JSON.stringify(environment)}`, () => {
      const parsed = parse(environment);
      expect(parsed.kind === 'problem' ? parsed.message : parsed.kind).to.match(message);
    });
  }

  it('recognize SSH addresses', () => {
    expect(isSshRepository('git@git.example.com:fleet.git')).to.equal(true);
    expect(isSshRepository('ssh://git.example.com/fleet.git')).to.equal(true);
    expect(isSshRepository(REPOSITORY)).to.equal(false);
    expect(isSshRepository('/srv/a:b.git')).to.equal(false);
  });
});
