/** @file What surrounds every view: navigation, the user, the theme, and the state of the connection. */

import { credentials, isTemporary } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { switchZone, zone } from '../lib/format.js';
import { connection } from '../lib/live.js';
import { canAudit, canReadAll, session, signOut } from '../lib/session.js';
import { dialog, toast } from './dialog.js';
import { icon } from './icons.js';
import { badge, callout, heading, muted, problem } from './parts.js';

const THEME_KEY = 'instar.theme';

const MENU = {
  Services: [
    { path: '', label: 'Overview', symbol: 'overview' },
    { path: 'rollouts', label: 'Rollouts' },
    { path: 'environments', label: 'Environments' },
    { path: 'scaling', label: 'Scaling' },
    { path: 'instances', label: 'Instances and logs' },
    { path: 'sources', label: 'Git sources', isAllowed: canReadAll },
  ],
  History: [
    { path: 'events', label: 'Events' },
    { path: 'time', label: 'Time machine', isAllowed: canAudit },
    { path: 'audit', label: 'Audit log', isAllowed: canAudit },
  ],
  Compliance: [
    { path: 'policies', label: 'Policies' },
    { path: 'vulnerabilities', label: 'Vulnerabilities', symbol: 'warn' },
    { path: 'patches', label: 'Patches' },
    { path: 'reports', label: 'Reports', isAllowed: canAudit },
  ],
  Cluster: [
    { path: 'nodes', label: 'Nodes' },
    { path: 'certificates', label: 'Certificates' },
    { path: 'volumes', label: 'Volumes' },
    { path: 'backups', label: 'Backups', isAllowed: canReadAll },
    { path: 'snapshots', label: 'Snapshots', isAllowed: canReadAll },
    { path: 'drivers', label: 'Drivers' },
  ],
};

const CONNECTION_BADGES = { connecting: badge('connecting'), live: badge('live', 'good'), polling: badge('polling'), lost: badge('offline', 'bad') };

/** On a phone, the menu is behind a button. */
let isMenuOpen = false;

const root = document.documentElement;
root.dataset.theme = localStorage.getItem(THEME_KEY) ?? '';

/** Switches between the theme of the system and the other one. */
function switchTheme() {
  const other = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';
  root.dataset.theme = root.dataset.theme === other ? '' : other;
  localStorage.setItem(THEME_KEY, root.dataset.theme);
}

function iconButton(symbol, label, props) {
  return h('button.icon-button', { type: 'button', 'aria-label': label, title: label, ...props }, icon(symbol));
}

function menu([section = '']) {
  const current = section === 'services' ? '' : section;
  const item = ({ path, label, symbol = path, isAllowed = () => true }) => isAllowed() &&
    h('li', h('a', { href: `#/${path}`, 'aria-current': path === current && 'page' }, icon(symbol), label));
  return h('nav', { 'aria-label': 'Views', onclick: () => (isMenuOpen = false) },
    Object.entries(MENU).map(([group, items]) => [h('p', group), h('ul', items.map(item))]));
}

function sidebar(page) {
  const { origin = '', node, principal, role } = session.user;
  return h('header.sidebar', { class: isMenuOpen && 'open' },
    h('button.button.skip', { type: 'button', onclick: () => document.querySelector('main')?.focus() }, 'Skip to content'),
    h('div.identity',
      h('img', { src: 'logo.svg', alt: '', width: 32, height: 32 }),
      h('p', h('b', 'instar'), muted(`${origin.split('/')[0]} · ${node}`)),
      CONNECTION_BADGES[connection.state],
      iconButton('menu', 'Menu', { class: 'menu-button', 'aria-expanded': String(isMenuOpen), onclick: () => (isMenuOpen = !isMenuOpen) })),
    menu(page.path),
    h('button.zone', { type: 'button', title: 'Switch between local time and UTC', onclick: switchZone }, icon('time'), `Times in ${zone()}`),
    h('div.identity.user',
      h('p', h('b', { title: principal }, principal), muted(role)),
      iconButton('theme', 'Switch between dark and light', { onclick: switchTheme }),
      credentials.token && iconButton('exit', 'Sign out', { onclick: signOut })));
}

/** A fault in a view must not leave an old screen that looks current. */
function renderView(view, data) {
  try {
    return view.render(data);
  } catch (error) {
    reportError(error);
    return [heading(view.title), problem({ message: `The console cannot show this view: ${/** @type {Error} */ (error).message}`, hint: 'Reload the page, or use the command instar.' })];
  }
}

/** The whole screen for a page. @param {import('../lib/page.js').Page} page */
export function shell(page) {
  const { view, data, error } = page;
  const isLost = connection.state === 'lost';
  return h('div.shell',
    sidebar(page),
    h('main', { tabindex: -1, 'aria-label': view.title, 'aria-busy': String(!data && !error) },
      h('div.view', { key: page.address },
        isLost && callout('warn', `The connection to ${session.user.node} is lost.`,
          h('p', 'What you see may be out of date. The console reconnects by itself; every other node has a console, too.')),
        !data && heading(view.title),
        !(isLost && isTemporary(error)) && problem(error),
        data ? renderView(view, data) : !error && h('p.empty.loading', 'Loading…')),
      toast()),
    dialog());
}
