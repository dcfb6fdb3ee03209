/** @file One record of the audit log, and its proof. */

import { get } from '../lib/api.js';
import { fromBase64 } from '../lib/bytes.js';
import { h } from '../lib/dom.js';
import { readTextFile, saveFile } from '../lib/files.js';
import { dateTime } from '../lib/format.js';
import { proveRecord } from '../model/proof.js';
import { decodeRecord } from '../model/record.js';
import { field, form, input, submit, Task } from '../ui/form.js';
import { recordLink } from '../ui/objects.js';
import { badge, button, callout, card, code, columns, diff, facts, heading, link, padded, problem } from '../ui/parts.js';

/** What the user has brought. It stays for the next record. */
const trusted = { checkpoint: '', keys: '' };

/** @returns {import('../lib/page.js').View} */
export function recordView(page, seq) {
  const proof = new Task(() => proveRecord(Number(seq), page.data.raw, trusted.checkpoint, trusted.keys));
  const saving = new Task(async () => saveFile(`proof-${seq}.json`, JSON.stringify(await get(`audit/records/${seq}/proof`), null, 2)));

  /** Reads the record only once, so that a verified record is never replaced on the screen. */
  async function load() {
    if (page.data) return page.data;
    const raw = fromBase64((await get(`audit/records/${seq}`)).raw);
    const record = decodeRecord(raw);
    const [{ changes = [] }] = await get('audit/changes', { seq });
    return { raw, record, changes, writes: record.writes.map(writtenObject) };
  }

  const render = ({ record, changes, writes }) => [
    heading(`Record ${seq}`, {
      parent: link('#/audit', 'Audit log'),
      actions: [h('a.button', { href: `#/time?at=${seq}` }, 'Open in the time machine'), button('Download proof', saving.run)],
    }),
    problem(saving.error),
    columns(
      h('div.stack',
        card('Change', padded(facts({
          Who: record.principal,
          What: code(record.verb),
          Why: record.reason,
          When: dateTime(record.time),
          Node: record.node,
          'Caused by': record.cause && recordLink(record.cause),
        }))),
        changes.length > 0 && card('Before and after', padded([
          changes.map(changedObject),
          h('p.muted', 'The cluster derives this from earlier records. The proof covers only the objects below.'),
        ])),
        card('Objects', padded(writes))),
      card('Proof', padded(proofForm(proof)))),
  ];
  return { title: `Record ${seq}`, kinds: [], load, render };
}

function changedObject({ object, action, diff: values, unknown }) {
  return [
    h('p', h('b', object), ` ${action}`),
    diff(values),
    unknown && h('p.muted', `What else differs is not known: ${unknown}`),
  ];
}

function writtenObject({ kind, id, action, value }) {
  const title = [badge(action), ' ', code(`${kind}/${id}`)];
  return value ? h('details', h('summary', title), h('pre', JSON.stringify(JSON.parse(value), null, 2))) : h('p', title);
}

function proofForm(proof) {
  function trust(name, text) {
    trusted[name] = text;
    proof.reset();
  }
  const oninput = ({ target }) => trust(target.name, target.value);
  const onchange = async ({ target: { files: [file] } }) => file && trust('checkpoint', await readTextFile(file));
  return form('stack', proof.run,
    h('p.muted', 'Bring a checkpoint that was kept outside the cluster. Your browser computes the hashes from this record up to its root.'),
    field('Checkpoint', h('textarea', { name: 'checkpoint', rows: 7, required: true, spellcheck: 'false', value: trusted.checkpoint, oninput })),
    input('Or a file with checkpoints', 'file', { type: 'file', onchange }),
    input('Public keys of nodes (optional)', 'keys', { placeholder: 'the content of signer.pub', spellcheck: 'false', value: trusted.keys, oninput }),
    h('div.row', submit('Verify', proof)),
    proof.error && callout('bad', 'Not verified', h('p', proof.error.message)),
    proof.result && callout('good', 'Verified in this browser', proof.result.map((sentence) => h('p', sentence))));
}
