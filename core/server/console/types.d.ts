/**
 * A value that passes through the console without a declared shape, mostly an answer of the API. docs/openapi.json
 * describes those, and the tests in e2e/console check how they are read.
 */
type Data = any;
