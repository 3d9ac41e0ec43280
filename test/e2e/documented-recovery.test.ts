/** Runs the documented commands for backups, restores, key rotation and deletion. */
import { describeChapters } from './chapters';

describeChapters('backups', 'restores');
describeChapters('the root key', 'deletion');
