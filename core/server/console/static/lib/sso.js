/** @file The browser's part of OpenID Connect: the authorization code flow with PKCE. The node redeems the code. */

import { HOME, post } from './api.js';
import { fromText, randomText, sha256, toBase64URL } from './bytes.js';

const ATTEMPT_KEY = 'instar.sso';
const REDIRECT_URI = HOME.href;

/** Sends the user to the identity provider. */
export async function beginSSO(authorizationURL) {
  const attempt = { state: randomText(), nonce: randomText(), verifier: randomText(), view: location.hash };
  const url = new URL(authorizationURL);
  url.searchParams.set('redirect_uri', REDIRECT_URI);
  url.searchParams.set('state', attempt.state);
  url.searchParams.set('nonce', attempt.nonce);
  url.searchParams.set('code_challenge', toBase64URL(await sha256(fromText(attempt.verifier))));
  url.searchParams.set('code_challenge_method', 'S256');
  sessionStorage.setItem(ATTEMPT_KEY, JSON.stringify(attempt));
  location.assign(url);
}

/** Reports whether the address has an answer of the identity provider. */
export function isReturnFromSSO() {
  const answer = new URLSearchParams(location.search);
  return answer.has('code') || answer.has('error');
}

/** Exchanges the provider's answer for a token, and restores the address that the user had asked for. */
export async function finishSSO() {
  const answer = new URLSearchParams(location.search);
  const attempt = JSON.parse(sessionStorage.getItem(ATTEMPT_KEY) ?? 'null');
  sessionStorage.removeItem(ATTEMPT_KEY);
  history.replaceState(null, '', REDIRECT_URI + (attempt?.view ?? ''));

  if (attempt && answer.has('error')) {
    throw new Error(`The identity provider refused the sign-in: ${answer.get('error_description') ?? answer.get('error')}`);
  }
  if (!attempt || answer.get('state') !== attempt.state) throw new Error('This sign-in did not begin in this tab. Sign in again.');
  const { verifier, nonce } = attempt;
  const { secret } = await post('sso/token', { code: answer.get('code'), verifier, nonce, redirect_uri: REDIRECT_URI });
  return secret;
}
