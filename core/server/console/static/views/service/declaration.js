/** @file The declaration of a revision, and the secrets that it uses. The API never returns their values. */

import { get, list } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { saveFile } from '../../lib/files.js';
import { Task } from '../../ui/form.js';
import { ago, badge, button, callout, card, muted, padded, problem } from '../../ui/parts.js';
import { table } from '../../ui/table.js';

/** @returns {import('../service.js').Tab} */
export function declarationTab(page, service) {
  /** The page hides sensitive values. A file that can be applied needs them. */
  const saving = new Task(async (/** @type {number} */ revision) =>
    saveFile(`${service}.hcl`, (await get(`services/${service}/export`, { revision })).hcl));

  async function load() {
    const exported = await get(`services/${service}/export`, { redact: true, revision: page.query.revision });
    const { spec } = await get(`services/${service}/revisions/${exported.revision}`);
    const all = spec.secrets ? await list('secrets') : [];
    const secrets = spec.secrets?.map((pin) => ({ pin, ...all.find(({ secret }) => secret.name === pin.name) }));
    return { ...exported, secrets };
  }

  const render = ({ hcl, revision, warnings, secrets }) => [
    problem(saving.error),
    secrets && card('Secrets', secretTable(secrets), muted('Values are never shown.')),
    card(`Revision ${revision}`, padded(warnings?.map((text) => callout('info', text)), h('pre', hcl)),
      button('Download', () => saving.run(revision))),
  ];
  return { load, render };
}

function secretState({ pin, secret, values }) {
  if (!secret || secret.removed) return badge('removed');
  if (values?.some(({ number, lost }) => lost && number === pin.number)) return badge('lost');
  return pin.number === secret.value ? badge('current') : badge('outdated');
}

function secretTable(rows) {
  return table({
    label: 'Secrets',
    rows,
    columns: [
      ['Secret', ({ pin }) => h('b', pin.name)],
      ['State', secretState],
      ['Version', ({ pin, secret }) => [pin.number, secret && muted(` of ${secret.values}`)], 'wide'],
      ['Changed', ({ secret }) => ago(secret?.changed), 'number'],
    ],
  });
}
