/**
 * Lists the user-created Docker secrets that a spec refers to. `--allow-secrets`, the service
 * definitions and recovery files all use this list.
 */
import {
  CERTIFICATE_FILE,
  IMPORT_SECRET_FILE,
  OFF_SITE_CREDENTIALS_FILE,
  rolePasswordFileName,
  subscriptionPasswordFile,
} from '../../base/names';
import { type ClusterFileDraft } from './draft';

/** The relevant fields of either a `Spec` or a cluster file under validation. */
type SecretFields = ClusterFileDraft<{
  tls: { secret: string };
  roles: { name: string; passwordSecret: string }[];
  /** In a `Spec`, the network superuser is an item of `roles` instead. */
  postgres: { version: number; networkSuperuser: { passwordSecret: string } };
  subscriptions: { name: string; from: { passwordSecret: string } }[];
  archive: { remote: { secret: string } };
  bootstrap: { import: { secret: string } };
}>;

export interface SecretReference {
  /** The name of the Docker secret. */
  readonly name: string;
  /** The path of the field that names the secret. */
  readonly path: string;
  /** The file under `/run/secrets` at which the servers mount the secret. */
  readonly file: string;
  readonly purpose: string;
}

/** The order is that of the secrets in a server's service definition, and must not change. */
export function listSecretReferences(spec: SecretFields): readonly SecretReference[] {
  const { tls, roles = [], postgres, subscriptions = [], archive, bootstrap } = spec;
  return [
    {
      name: tls?.secret,
      path: 'spec.tls.secret',
      file: CERTIFICATE_FILE,
      purpose: 'TLS certificate',
    },
    ...roles.map(({ name = '', passwordSecret } = {}, index) =>
      rolePassword(name, passwordSecret, `spec.roles[${index}]`),
    ),
    rolePassword(
      'postgres',
      postgres?.networkSuperuser?.passwordSecret,
      'spec.postgres.networkSuperuser',
    ),
    ...subscriptions.map(({ name = '', from } = {}, index) => ({
      name: from?.passwordSecret,
      path: `spec.subscriptions[${index}].from.passwordSecret`,
      file: subscriptionPasswordFile(from?.passwordSecret ?? ''),
      purpose: `password for subscription ${name}`,
    })),
    {
      name: archive?.remote?.secret,
      path: 'spec.archive.remote.secret',
      file: OFF_SITE_CREDENTIALS_FILE,
      purpose: 'off-site encryption key and credentials',
    },
    {
      name: bootstrap?.import?.secret,
      path: 'spec.bootstrap.import.secret',
      file: IMPORT_SECRET_FILE,
      purpose: "URI of the import's source",
    },
  ].flatMap(({ name, ...reference }) => (name === undefined ? [] : [{ name, ...reference }]));
}

const rolePassword = (
  role: string,
  name: string | undefined,
  parent: string,
): Omit<SecretReference, 'name'> & { readonly name: string | undefined } => ({
  name,
  path: `${parent}.passwordSecret`,
  file: rolePasswordFileName(role),
  purpose: `password for role ${role}`,
});

/** Whether `listSecretReferences` can return this file for a field that a spec has at most once. */
export const isFixedSecretFile = (file: string): boolean =>
  [CERTIFICATE_FILE, OFF_SITE_CREDENTIALS_FILE, IMPORT_SECRET_FILE].includes(file);

/** Whether `listSecretReferences` can return this file for the password of a role or publisher. */
export const isPasswordSecretFile = (file: string): boolean =>
  [rolePasswordFileName(''), subscriptionPasswordFile('')].some((start) => file.startsWith(start));
