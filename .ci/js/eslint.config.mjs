// The rules for all JavaScript of the repository. `make lint` runs them, and checks the console's types with core/web/tsconfig.json.
import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['build/', 'dist/', '**/testdata/'] },
  js.configs.recommended,
  {
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error', 'no-eval': 'error', 'no-implied-eval': 'error' },
  },
  { files: ['core/web/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['core/web/**'], languageOptions: { globals: globals.node } },
];
