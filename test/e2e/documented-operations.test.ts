/** Runs the documented commands for routine operation. */
import { describeChapters } from './chapters';

describeChapters('cluster files');
describeChapters('inspection');
describeChapters('the operators', 'maintenance');
