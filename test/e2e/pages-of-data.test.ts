/** Runs the documented commands for backups, restores, key rotation and deletion. */
import { tell } from './chapters';

tell(5, 'backups', 'restores');
tell(1, 'the root key', 'deletion');
