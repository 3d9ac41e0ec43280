/**
 * Renders the running operations and those that are waiting.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 */
import { h, renderIcon } from './dom.mjs';

/** @param {ClusterDetail} cluster */
export const renderOperations = ({ operations }) =>
  operations.length > 0 &&
  h(
    'section',
    { class: 'panel', 'aria-labelledby': 'operations-title' },
    h('h2', { id: 'operations-title' }, 'Operations'),
    ...operations.map(({ state, description, waitsFor, cancel }) =>
      h(
        'p',
        { class: 'under-way' },
        renderIcon(state === 'running' ? 'change' : 'wait'),
        h('strong', {}, state === 'running' ? 'Running:' : 'Waiting:'),
        h(
          'span',
          {},
          `${description}${waitsFor === undefined ? '' : `, after ${waitsFor}`}. ${cancel}`,
        ),
      ),
    ),
  );
