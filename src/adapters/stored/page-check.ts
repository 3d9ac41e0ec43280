/** The position of the page check and the damaged pages, kept in the data directory. */
import { type PageAddress } from '../../core/databases/activity/corruption';
import { jsonFile } from './file';

export interface PageCheckState {
  /** When the next pass begins, in milliseconds since the epoch. */
  readonly dueAtMs: number;
  readonly next: PageAddress;
  readonly damaged: readonly PageAddress[];
}

export const PAGE_CHECK = jsonFile<PageCheckState>('pgswarm-page-check.json', {
  isValid: ({ damaged }) => Array.isArray(damaged),
});
