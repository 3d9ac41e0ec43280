/** Runs the documented commands for routine operation. */
import { describeChapters } from './chapters';

describeChapters(4, 'cluster files');
describeChapters(2, 'inspection');
describeChapters(3, 'the operators', 'maintenance');
