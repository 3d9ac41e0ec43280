/**
 * The parts of the state record that appear in the status and in the web API. Scripts read them, so
 * they keep the field names under which they were first published.
 */
import { type DataLoss, type RoleChange } from '../model/state';
import { type BackupResult } from '../model/types/backup';

export interface PublishedDataLoss extends Omit<DataLoss, 'isDiscarded'> {
  readonly isGivenUp?: true;
}

export const publishDataLoss = ({ isDiscarded, ...loss }: DataLoss): PublishedDataLoss =>
  isDiscarded === true ? { ...loss, isGivenUp: true } : loss;

export interface PublishedBackupResult extends Omit<BackupResult, 'isCancelled'> {
  readonly isCalledOff?: true;
}

export const publishBackupResult = ({
  isCancelled,
  ...result
}: BackupResult): PublishedBackupResult =>
  isCancelled === true ? { ...result, isCalledOff: true } : result;

export interface PublishedRoleChange extends Omit<RoleChange, 'stopEvidence' | 'cause'> {
  readonly harmless: string | null;
  readonly cause?: 'unusable' | 'turn';
}

export function publishRoleChange({
  stopEvidence: harmless,
  cause,
  ...change
}: RoleChange): PublishedRoleChange {
  if (cause === undefined) return { ...change, harmless };
  return { ...change, harmless, cause: cause === 'restart' ? 'turn' : cause };
}
