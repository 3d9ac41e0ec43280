/** Runs the documented commands for backups, restores, key rotation and deletion. */
import { describeChapters } from './chapters';

describeChapters(5, 'backups', 'restores');
describeChapters(1, 'the root key', 'deletion');
