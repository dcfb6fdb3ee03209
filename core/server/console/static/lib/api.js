/** @file The client of the API. Paths are relative to /v1/. docs/openapi.json describes the answers. */

import { fromText, randomText, toByteString } from './bytes.js';
import { adjustClock, MINUTE, SECOND, sleep } from './time.js';

/** The address of the console. A reverse proxy may serve it below a path, and other clusters below other paths. */
export const HOME = new URL('.', location.href);

/** How often a write is sent, a second apart. That outlasts an election. */
const WRITE_ATTEMPTS = 15;

/** @type {{token: string, onRefused: (problem: Problem) => void}} The token for all requests, and what happens when the API refuses it. */
export const credentials = { token: '', onRefused: () => {} };

/** A failed request. The status 0 means that there was no answer. */
export class Problem extends Error {
  constructor(status, message, hint, remedies) {
    super(message);
    this.status = status;
    this.hint = hint;
    this.remedies = remedies;
  }

  /** Whether the same request may succeed later. */
  get isTemporary() {
    return [0, 502, 503, 504].includes(this.status);
  }
}

/** Reports whether an error is a failed request that may succeed later. @param {unknown} error */
export const isTemporary = (error) => error instanceof Problem && error.isTemporary;

/** Returns the HTTP status of a failed request; 0 for other errors. @param {unknown} error */
export const statusOf = (error) => (error instanceof Problem ? error.status : 0);

/** Returns "?a=1" for the values that are not empty. */
export function queryString(values = {}) {
  const text = new URLSearchParams(Object.entries(values).filter(([, value]) => value)).toString();
  return text && `?${text}`;
}

/**
 * @typedef {object} Options
 * @property {Data} [query]
 * @property {Data} [body] Sent as JSON.
 * @property {string} [reason] For the audit log.
 * @property {string} [requestID] Makes a repeated write happen once.
 * @property {AbortSignal} [signal]
 */

/**
 * Sends a request, and throws a Problem unless it succeeds.
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<Response>}
 */
export async function request(method, path, { query, body, reason, requestID, signal } = {}) {
  const { token } = credentials;
  const headers = new Headers();
  if (token) headers.set('Authorization', `Bearer ${token}`);
  if (body) headers.set('Content-Type', 'application/json');
  if (reason) headers.set('Instar-Reason', toByteString(fromText(reason.replace(/\p{Cc}/gu, ' '))));
  if (requestID) headers.set('Request-Id', requestID);

  let response;
  try {
    const address = new URL(`../v1/${path}${queryString(query)}`, HOME);
    response = await fetch(address, { method, headers, signal, body: JSON.stringify(body), cache: 'no-store', redirect: 'manual' });
  } catch {
    throw new Problem(0, 'The node does not answer.', 'Check your connection, or open the console of another node.');
  }
  adjustClock(response.headers.get('Date'));
  if (response.ok) return response;

  const answer = await response.json().catch(() => undefined);
  if (!answer?.detail) throw proxyProblem(response);
  const problem = new Problem(response.status, answer.detail, answer.hint, answer.remedies);
  if (response.status === 401 && token === credentials.token) credentials.onRefused(problem);
  throw problem;
}

/** Explains a failure that does not come from the API. */
function proxyProblem({ type, status, headers }) {
  if (/^Basic\b/i.test(headers.get('WWW-Authenticate'))) {
    return new Problem(status, 'A proxy in front of the node asks for a password.', 'The console sends its token in the same header. Turn off basic authentication for /v1/.');
  }
  if (type === 'opaqueredirect' || status === 401) return new Problem(401, 'A proxy in front of the node asks for a sign-in.', 'Reload the page.');
  return new Problem(status, `The server answered with the status ${status}.`);
}

/** Reads one JSON answer. */
export async function get(path, query) {
  return (await request('GET', path, { query, signal: AbortSignal.timeout(MINUTE) })).json();
}

/** Sends a body once, and returns the JSON answer. */
export async function post(path, body) {
  return (await request('POST', path, { body })).json();
}

/** Reads all pages of a list. */
export async function list(path, query) {
  const items = [];
  let cursor;
  do {
    const page = await get(path, { ...query, limit: 1000, cursor });
    items.push(...(page.items ?? []));
    cursor = page.next;
  } while (cursor);
  return items;
}

/** Reads the stored objects of a kind into a Map by id. The query may have `at` and `prefix`. */
export async function objects(kind, query) {
  return new Map((await list('objects', { kind, ...query })).map(({ id, object }) => [id, object]));
}

/** Resolves to undefined if a request fails: for data without which a view is still useful. */
export const optional = (promise) => promise.catch(() => undefined);

/** Resolves to undefined if the object does not exist. */
export const ifExists = (promise) =>
  promise.catch((error) => (error.status === 404 ? undefined : Promise.reject(error)));

/** Resolves to `{error}` if a request fails: for a part of a view that shows its own failure. */
export const attempt = (promise) => promise.catch((error) => ({ error }));

/**
 * Returns a function that repeats a costly read only for another argument, or after maxAge milliseconds.
 * @template Argument
 * @param {(argument: Argument) => Promise<Data>} read
 * @returns {(argument: Argument, maxAge: number) => Promise<Data>}
 */
export function cached(read) {
  let last = { key: '', at: 0, answer: {} };
  return async (argument, maxAge) => {
    const key = JSON.stringify(argument);
    if (key !== last.key || Date.now() - last.at > maxAge) last = { key, answer: await read(argument), at: Date.now() };
    return last.answer;
  };
}

/**
 * Changes the cluster. It repeats the request while there is no leader or no answer; the change still happens once.
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 */
export async function write(method, path, { requestID = randomText(), signal, ...options }) {
  for (let sent = 1; ; sent++) {
    signal?.throwIfAborted();
    try {
      return await (await request(method, path, { ...options, requestID, signal })).json();
    } catch (error) {
      if (!isTemporary(error) || sent === WRITE_ATTEMPTS) throw error;
    }
    await sleep(SECOND);
  }
}

/** Yields the lines of a stream. It does not use EventSource, which cannot send a token. */
export async function* lines(path, query, signal) {
  const response = await request('GET', path, { query, signal });
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const complete = (rest + chunk.value).split('\n');
    rest = complete.pop() ?? '';
    yield* complete;
  }
}

/** Yields the data of server-sent events, including heartbeats. */
export async function* events(path, query, signal) {
  for await (const line of lines(path, query, signal)) {
    if (line.startsWith('data:')) yield JSON.parse(line.slice('data:'.length));
  }
}
