/** `loss.json` describes the diverged WAL that is saved beside it. */
import { type WalDivergence } from '../../core/model/protocol';
import { jsonFile } from './file';

export const DIVERGENCE = jsonFile<WalDivergence>('loss.json');
