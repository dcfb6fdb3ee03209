/** @file Sign-in, by token or by the company's identity provider. The address stays, so the user arrives at the view that it names. */

import { h } from '../lib/dom.js';
import { session, signInEverywhere } from '../lib/session.js';
import { beginSSO } from '../lib/sso.js';
import { form, input, submit, Task } from '../ui/form.js';
import { button, callout, code, problem } from '../ui/parts.js';

const withToken = new Task(({ token }) => signInEverywhere(token.trim()));
const withProvider = new Task(() => beginSSO(session.sso.authorization_url));

export function signInForm() {
  const hasProvider = session.sso?.enabled;
  return h('main.sign-in',
    h('div.card.stack',
      h('img', { src: 'logo.svg', alt: '', width: 44, height: 44 }),
      h('h1', 'Sign in to instar'),
      problem(withProvider.error ?? session.error),
      session.sso?.error?.status === 503 && callout('warn', 'Single sign-on is not available.', h('p', session.sso.error.message)),
      hasProvider && [button('Continue with single sign-on', withProvider.run, 'primary'), h('p.divider', 'or')],
      form('stack', withToken.run,
        input('Token', 'token', { type: 'password', required: true, placeholder: 'instar_…' }),
        submit('Sign in', withToken, hasProvider ? '' : 'primary')),
      h('p.muted', 'An administrator creates a token with ', code('instar token create'), '. On a node, ', code('instar console'), ' needs none.')));
}
