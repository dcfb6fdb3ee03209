/** @file Starts the console: connects the session, the address and the event stream with the view on the screen. */

import { mount } from './lib/dom.js';
import { followChanges } from './lib/live.js';
import { Page } from './lib/page.js';
import { restoreSession, session } from './lib/session.js';
import { viewAt } from './routes.js';
import { closeQuestion } from './ui/dialog.js';
import { shell } from './ui/shell.js';
import { signInForm } from './views/sign-in.js';

/** @type {Page | undefined} The open view; there is none without a user. */
let page;
/** @type {AbortController | undefined} */
let stream;

function openPage() {
  closeQuestion();
  page?.close();
  page = session.user && new Page(viewAt);
}

session.onChange = () => {
  stream?.abort();
  openPage();
  if (!session.user) return;
  stream = new AbortController();
  followChanges(stream.signal, (kind) => page?.changed(kind));
};

addEventListener('hashchange', () => {
  if (location.hash.startsWith('#token=')) {
    restoreSession();
    return;
  }
  openPage();
  scrollTo(0, 0);
  document.querySelector('main')?.focus({ preventScroll: true });
});

await restoreSession();
mount(/** @type {Element} */ (document.getElementById('app')), () => {
  document.title = `${page?.view.title ?? 'Sign in'} · instar`;
  return page ? shell(page) : signInForm();
});
