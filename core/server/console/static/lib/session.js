/** @file The user of the console. The token is kept in the storage of the tab; other tabs get it when they have none. */

import { credentials, get, HOME, isTemporary } from './api.js';
import { redraw } from './dom.js';
import { finishSSO, isReturnFromSSO } from './sso.js';

const TOKEN_KEY = `instar.token ${HOME.pathname}`;

export const session = {
  /** @type {Data | undefined} The answer of /v1/whoami. */
  user: undefined,
  /** @type {Error | undefined} Why the user must sign in again. */
  error: undefined,
  /** @type {Data | undefined} The answer of /v1/sso, or its error. */
  sso: undefined,
  onChange: () => {},
};

const otherTabs = new BroadcastChannel(`instar.session ${HOME.pathname}`);

otherTabs.onmessage = ({ data: { type, token } }) => {
  if (type === 'ask' && session.user) otherTabs.postMessage({ type: 'offer', token: credentials.token });
  if (type === 'offer' && !session.user && !credentials.token) signIn(token);
  if (type === 'sign-out' && token === credentials.token) endSession();
};

credentials.onRefused = (problem) => {
  if (session.user) endSession(problem);
};

/** Signs in with a token. The empty token succeeds where the API needs none. */
async function signIn(token) {
  try {
    if (/[^!-~]/.test(token)) throw new Error('This is not a token. A token begins with instar_ and has no spaces.');
    credentials.token = token;
    session.user = await get('whoami');
  } catch (error) {
    endSession(token || isTemporary(error) ? error : undefined);
    return;
  }
  sessionStorage.setItem(TOKEN_KEY, token);
  session.error = undefined;
  session.onChange();
}

/** Signs in with a token that the user has brought, also in the tabs whose token has expired. */
export async function signInEverywhere(token) {
  await signIn(token);
  if (session.user) otherTabs.postMessage({ type: 'offer', token });
}

/** Forgets the token in all tabs. */
export function signOut() {
  otherTabs.postMessage({ type: 'sign-out', token: credentials.token });
  endSession();
}

function endSession(error) {
  if (!error?.isTemporary) sessionStorage.removeItem(TOKEN_KEY);
  credentials.token = '';
  session.user = undefined;
  session.error = error;
  session.onChange();
  redraw();
  findProvider();
}

/** Runs in the background, so that tokens work while the identity provider does not answer. */
async function findProvider() {
  session.sso = await get('sso').catch((error) => ({ error }));
  redraw();
}

/** Signs in without asking: with the answer of the identity provider, or with a token from the address, this tab or another one. */
export async function restoreSession() {
  if (isReturnFromSSO()) {
    await finishSSO().then(signInEverywhere, endSession);
    return;
  }
  const given = location.hash.startsWith('#token=') && new URLSearchParams(location.hash.slice(1)).get('token');
  if (given !== false) history.replaceState(null, '', '#/');
  await (given ? signInEverywhere(given) : signIn(sessionStorage.getItem(TOKEN_KEY) ?? ''));
  if (!session.user && !given) otherTabs.postMessage({ type: 'ask' });
}

// The API decides what a user may do. These functions only hide what it would refuse.

export const canAdminister = () => session.user.role === 'admin';
export const canOperate = () => ['admin', 'operator'].includes(session.user.role);
export const canAudit = () => canOperate() || session.user.role === 'auditor';
const matches = (pattern, service) => (pattern.endsWith('*') ? service.startsWith(pattern.slice(0, -1)) : pattern === service);
const isOwn = (service) => session.user.services?.some((pattern) => matches(pattern, service)) || session.user.members?.includes(service);
export const canDeploy = (service) => canOperate() || (session.user.role === 'deployer' && isOwn(service));
export const canReadAll = () => !session.user.limit_reads;
export const canRead = (service) => canReadAll() || isOwn(service);
export const canCheckCluster = () => ['admin', 'auditor'].includes(session.user.role);
export const canReadLogs = () => session.user.role !== 'viewer';
