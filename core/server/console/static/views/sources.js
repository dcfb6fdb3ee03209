/** @file The Git branches that the cluster follows. */

import { list, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { canOperate } from '../lib/session.js';
import { changeButton } from '../ui/dialog.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, callout, card, code, empty, facts, heading, link, muted, padded, toneOf } from '../ui/parts.js';

/** @returns {import('../lib/page.js').View} */
export function sourcesView() {
  return { title: 'Git sources', kinds: ['source', 'source_status', 'rollout'], load: () => list('sources'), render };
}

const render = (views) => [
  heading('Git sources', { about: 'The leader applies the declarations of each new commit.' }),
  views.length === 0 && h('div.card', empty('The cluster follows no repository. Add one with ', code('instar source apply'), '.')),
  views.map(sourceCard),
];

const commit = ({ id, subject, author }) => [code(id.slice(0, 10)), ' ', subject, author && muted(` · ${author}`)];
const links = (names, toLink) => names?.length > 0 && h('div.row', names.map(toLink));

function sourceCard({ source, state, message, status: { applied, refused, services, undeclared, reporting, planning } }) {
  const content = padded(
    state !== 'applied' && callout(toneOf(state) ?? 'info', message, refused?.detail && h('pre', refused.detail)),
    reporting && callout('warn', 'Commits do not get their results.', h('p', reporting.error)),
    planning && callout('warn', 'Merge requests do not get their plans.', h('p', planning.error)),
    facts({
      Repository: code(source.spec.url),
      Branch: source.spec.branch,
      Path: source.spec.path,
      Refused: refused && commit(refused.commit),
      Applied: applied && [commit(applied.commit), muted(' · ', ago(applied.at))],
      'Signed by': applied?.commit.signer,
      Rollouts: links(applied?.rollouts, (id) => link(`#/rollouts/${id}`, id)),
      Services: links(services, serviceLink),
      'No longer declared': links(undeclared, serviceLink),
    }));
  return card([source.name, ' ', badge(state)], content, canOperate() && actions(source));
}

function actions({ name, paused }) {
  const action = (label, effect) => changeButton({
    label,
    effect,
    title: `${label} the source ${name}`,
    send: async (options) => ({ receipt: await write('POST', `sources/${name}/${label.toLowerCase()}`, options) }),
  });
  if (paused) return action('Resume', 'The branch is applied now, and with each new commit.');
  return [action('Pause', 'No commit is applied until you resume.'), action('Sync', 'The branch is applied now, also if its commit was applied before.')];
}
