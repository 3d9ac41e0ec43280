import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import tseslint from 'typescript-eslint';
import layers from './test/tidy/layer-rule.cjs';
import walPositions from './test/tidy/wal-position-rule.cjs';

const SENTENCES = '/^(reason|because|message|problem)$/';
const READING = '/^(startsWith|endsWith|includes|match|search)$/';
const pure = 'src/core must be pure. Move side effects to adapters, operator, instance or cli.';

const PHASE_WRITE = {
  selector:
    "ObjectExpression:has(> SpreadElement) > Property[key.name='change']:not([value.callee.name='advanceRoleChange'], [value.right.callee.name='publishRoleChange'])",
  message: 'Write `change` only with advanceRoleChange, from transitions/role-change-machine.ts.',
};

// Type-aware rules are in .oxlintrc.json, because ESLint takes twenty times as long to run them.
export default defineConfig(
  { ignores: ['dist', '.build', 'node_modules'] },
  js.configs.recommended,
  tseslint.configs.strict,
  {
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: {
      curly: ['error', 'multi-line'],
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      '@typescript-eslint/no-unused-vars': [
        'error',
        { argsIgnorePattern: '^_', varsIgnorePattern: '^_$' },
      ],
      'no-console': 'error',
      complexity: ['warn', 12],
      'max-params': ['warn', 4],
      'max-lines': ['warn', { max: 320, skipBlankLines: true, skipComments: true }],
      'max-lines-per-function': ['warn', { max: 60, skipBlankLines: true, skipComments: true }],
      '@typescript-eslint/consistent-type-imports': ['error', { fixStyle: 'inline-type-imports' }],
      '@typescript-eslint/explicit-module-boundary-types': 'error',
    },
  },
  {
    files: ['src/core/**'],
    plugins: { core: { rules: { layers } } },
    rules: {
      'core/layers': 'error',
      'no-restricted-imports': [
        'error',
        {
          patterns: [
            {
              regex: '^(?!\\./|\\.\\./|(croner|fastest-levenshtein|ipaddr\\.js|xstate)$)',
              message: pure,
            },
          ],
        },
      ],
      'no-restricted-globals': [
        'error',
        ...[
          'process',
          'console',
          'setTimeout',
          'setInterval',
          'setImmediate',
          'fetch',
          'performance',
          'crypto',
        ].map((name) => ({
          name,
          message: pure,
        })),
      ],
      'no-restricted-properties': [
        'error',
        { object: 'Date', property: 'now', message: pure },
        { object: 'Math', property: 'random', message: pure },
      ],
      'no-restricted-syntax': [
        'error',
        { selector: ':function[async=true]', message: pure },
        PHASE_WRITE,
        { selector: "CallExpression[callee.name='Date']", message: pure },
        { selector: "NewExpression[callee.name='Date'][arguments.length=0]", message: pure },
        ...['name', 'property.name'].map((name) => ({
          selector: `CallExpression[callee.property.name=${READING}][callee.object.${name}=${SENTENCES}]`,
          message: 'Do not branch on message text. Use a code, and derive the message from it.',
        })),
      ],
    },
  },
  {
    files: ['src/**/*.ts'],
    ignores: [
      'src/core/reconcile/rules/**',
      'src/core/reconcile/decide.ts',
      'src/core/backups/retention/gate.ts',
    ],
    rules: {
      // A separate rule name, so that these options do not replace the restrictions on src/core.
      '@typescript-eslint/no-restricted-imports': [
        'error',
        {
          patterns: [
            {
              regex: '/rules/',
              allowTypeImports: true,
              message:
                'Only decide.ts imports rules. Move shared code out of src/core/reconcile/rules.',
            },
            {
              regex: '/permit$',
              importNames: ['permit'],
              message: 'Only src/core/backups/retention/gate.ts may permit a deletion.',
            },
          ],
        },
      ],
    },
  },
  {
    files: ['src/cli/**', 'src/operator/**'],
    rules: { 'no-restricted-syntax': ['error', PHASE_WRITE] },
  },
  {
    files: ['src/adapters/**'],
    rules: {
      'no-restricted-imports': [
        'error',
        {
          patterns: [
            {
              regex: '^(\\.\\./)+(cli|operator|instance|endpoint)/',
              message: 'Adapters import nothing from the programs that use them.',
            },
          ],
        },
      ],
    },
  },
  {
    files: ['src/adapters/**', 'src/instance/**'],
    rules: {
      'no-restricted-syntax': [
        'error',
        {
          selector:
            "NewExpression[callee.name='Client']:not(:has(Property[key.name='types'][value.name='COLUMN_TYPE_PARSERS']))",
          message:
            'Pass `types: COLUMN_TYPE_PARSERS`, so that values do not depend on the PostgreSQL version.',
        },
      ],
    },
  },
  {
    files: ['src/**/*.ts'],
    // These files implement the comparisons.
    ignores: ['src/core/postgres/{lsn,position,timelines}.ts'],
    plugins: { pgswarm: { rules: { 'wal-positions': walPositions } } },
    rules: { 'pgswarm/wal-positions': 'error' },
  },
  {
    files: ['**/*-machine.ts'],
    rules: {
      'max-lines-per-function': 'off',
      '@typescript-eslint/explicit-module-boundary-types': 'off',
    },
  },
  {
    files: ['test/**', 'crds/**', 'src/cli/text/output.ts'],
    rules: { 'no-console': 'off' },
  },
  {
    files: ['test/**'],
    rules: {
      'max-lines-per-function': 'off',
      'max-lines': 'off',
      '@typescript-eslint/no-unused-expressions': 'off',
      '@typescript-eslint/no-non-null-assertion': 'off',
    },
  },
  {
    files: ['test/**'],
    ignores: ['test/support/properties.ts'],
    rules: {
      'no-restricted-imports': [
        'error',
        { name: 'fast-check', message: 'Import test/support/properties, which fixes the seed.' },
      ],
    },
  },
  {
    files: ['**/*.{cjs,mjs}'],
    rules: { '@typescript-eslint/no-require-imports': 'off' },
    languageOptions: {
      globals: {
        __dirname: 'readonly',
        module: 'writable',
        process: 'readonly',
        require: 'readonly',
      },
    },
  },
  {
    // These files are served without compilation. `tsc -p src/page` checks their JSDoc types.
    files: ['src/page/**'],
    rules: {
      'no-undef': 'off',
      '@typescript-eslint/explicit-module-boundary-types': 'off',
      '@typescript-eslint/no-empty-function': 'off',
    },
  },
);
