/** An ESLint rule: a file in src/core imports only from its own layer and the layers before it. */
const { dirname, join, relative, resolve, sep } = require('node:path');

const LAYERS = [
  'base',
  'postgres',
  'model',
  'databases',
  'swarm',
  'backups',
  'availability',
  'migration',
  'reconcile',
  'reporting',
];

const CORE = join(__dirname, '../../src/core');

const findLayer = (path) => LAYERS.indexOf(relative(CORE, path).split(sep)[0]);

module.exports = {
  meta: {
    messages: {
      misplaced: `Put this file in one of the layers: ${LAYERS.join(', ')}.`,
      outside: 'src/core imports nothing from the rest of src.',
      backward:
        'The layer {{own}} may not import from {{other}}, which comes later. Move the imported code to an earlier layer, or pass its result as an argument.',
    },
  },
  create(context) {
    const own = findLayer(context.filename);
    if (own < 0) return { Program: (node) => context.report({ node, messageId: 'misplaced' }) };
    const check = ({ source: node }) => {
      if (!node?.value?.startsWith('.')) return;
      const other = findLayer(resolve(dirname(context.filename), node.value));
      const data = { own: LAYERS[own], other: LAYERS[other] };
      if (other < 0) context.report({ node, messageId: 'outside' });
      else if (other > own) context.report({ node, messageId: 'backward', data });
    };
    return {
      'ImportDeclaration, ExportNamedDeclaration, ExportAllDeclaration': check,
      'ImportExpression, TSImportType': check,
    };
  },
};
