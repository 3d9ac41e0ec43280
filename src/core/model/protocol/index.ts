/**
 * The messages between instance managers and the operator leader. A report describes an instance's
 * actual state, and the assignment in the response describes its desired state. Both are complete
 * rather than incremental, so the next message corrects any that was lost, duplicated or delayed.
 */
export type * from './archive-report';
export type * from './assignment';
export type * from './peers';
export type * from './postgres-report';
export type * from './problem';
export type * from './report';
export * from './timing';
export * from './versions';
