// The rules for all JavaScript of the repository. `make lint` runs them, and checks the console's types with core/server/console/tsconfig.json.
import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['build/', 'dist/', '**/testdata/'] },
  js.configs.recommended,
  {
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error', 'no-eval': 'error', 'no-implied-eval': 'error' },
  },
  { files: ['core/server/console/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['core/server/console/**'], languageOptions: { globals: globals.node } },
];
