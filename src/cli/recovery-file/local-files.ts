/**
 * Handles local files and passphrase input for recovery files. The passphrase is never accepted as
 * a command-line argument.
 */
import { open, readFile, rm } from 'node:fs/promises';
import { decryptRecoveryFile, parseRecoveryFile } from '../../adapters/stored/recovery-file';
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import { type RecoveryFileContents } from '../../core/availability/recovery-files/contents';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { decodePassword, requireText } from '../../core/base/text';

const MIN_PASSPHRASE_LENGTH = 12;

export async function readLocalFile(path: string): Promise<Buffer> {
  try {
    return await readFile(path);
  } catch (error) {
    throw createCommandError('NotAFile', `Could not read ${path}: ${errorMessage(error)}`);
  }
}

/** Creates a file that only its owner can read. An existing file is never replaced. */
export async function createLocalFile(path: string, text: string): Promise<void> {
  try {
    const file = await open(path, 'wx', 0o600);
    try {
      await file.writeFile(text);
      await file.sync();
    } catch (error) {
      await rm(path);
      throw error;
    } finally {
      await file.close();
    }
  } catch (error) {
    const isPresent = (error as NodeJS.ErrnoException).code === 'EEXIST';
    const cause = isPresent ? 'the file already exists and was not changed' : errorMessage(error);
    throw createCommandError(
      'FileNotCreated',
      `Could not create ${path}: ${cause}. Specify a different path.`,
    );
  }
}

export async function openRecoveryFile(
  ports: CliPorts,
  path: string,
  passphraseFile: string | undefined,
): Promise<RecoveryFileContents> {
  const encrypted = parseRecoveryFile(requireText(await readLocalFile(path), path));
  if (passphraseFile === undefined) {
    return decryptRecoveryFile(encrypted, await prompt(ports, 'Passphrase: '));
  }
  const bytes = await readLocalFile(passphraseFile);
  try {
    // Releases before 0.6.0 encrypted with this text, even if it had a BOM or was not UTF-8.
    return decryptRecoveryFile(encrypted, bytes.toString().replace(/[\r\n]+$/, ''));
  } catch (error) {
    if (!hasErrorCode(error, 'WrongPassphrase')) throw error;
    return decryptRecoveryFile(encrypted, decodePassword(bytes, passphraseFile));
  }
}

export async function readNewPassphrase(
  ports: CliPorts,
  file: string | undefined,
): Promise<string> {
  const passphrase =
    file === undefined
      ? await prompt(ports, 'Passphrase: ')
      : decodePassword(await readLocalFile(file), file);
  if (passphrase.length < MIN_PASSPHRASE_LENGTH) {
    throw createCommandError(
      'PassphraseRefused',
      `The passphrase must have at least ${MIN_PASSPHRASE_LENGTH} characters.`,
    );
  }
  if (file === undefined && (await prompt(ports, 'Repeat the passphrase: ')) !== passphrase) {
    throw createCommandError('PassphraseRefused', 'The passphrases do not match.');
  }
  return passphrase;
}

async function prompt({ output }: CliPorts, question: string): Promise<string> {
  const answer = await output.prompt(question, { isSecret: true });
  if (answer === '') throw createCommandError('NotConfirmed', 'Cancelled. No changes were made.');
  if (answer !== null) return answer;
  throw createCommandError(
    'PassphraseRefused',
    'Cannot ask for the passphrase without a terminal. Use --passphrase-file.',
  );
}
