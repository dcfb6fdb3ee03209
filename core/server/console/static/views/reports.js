/** @file Creates compliance reports. A report is a signed file, so it is downloaded unchanged. */

import { request } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { saveFile } from '../lib/files.js';
import { date, parseTime, zone } from '../lib/format.js';
import { DAY, now } from '../lib/time.js';
import { checkbox, field, form, input, select, submit, Task } from '../ui/form.js';
import { callout, card, code, heading, padded, problem } from '../ui/parts.js';

const FRAMEWORKS = { soc2: 'SOC 2', iso27001: 'ISO/IEC 27001', patch: 'Patch of one vulnerability' };
const FORMATS = { html: 'Page (HTML)', json: 'JSON' };

/**
 * Downloads a report for whole days in the user's time zone, and returns the name of the file.
 * @param {Object<string, string>} values
 */
async function createReport({ framework, vulnerability, from, to, format, hashes }) {
  const end = parseTime(`${to}T24:00`);
  const query = {
    framework,
    vulnerability,
    format,
    hashes: Boolean(hashes),
    from: parseTime(`${from}T00:00`).toJSON(),
    to: end.getTime() < now() && end.toJSON(),
    zone: zone(),
  };
  const name = `${framework}-${from}-${to}.${format}`;
  saveFile(name, await (await request('GET', 'report', { query })).blob());
  return name;
}

/** @returns {import('../lib/page.js').View} */
export function reportsView(page) {
  const report = new Task(createReport);
  const defaults = { framework: 'soc2', format: 'html', from: date(now() - 90 * DAY), to: date(now()) };
  const onchange = ({ target }) => page.setQuery({ [target.name]: target.value });
  const setting = (name) => ({ name, required: true, value: page.query[name] ?? defaults[name], onchange });

  const render = () => [
    heading('Reports', { about: 'The evidence for the controls of a framework, with its proofs, in one signed file for an auditor.' }),
    card('New report', padded(form('stack', report.run,
      h('div.inline',
        field('Framework', select(FRAMEWORKS, setting('framework'))),
        page.query.framework === 'patch' && input('Vulnerability', 'vulnerability', setting('vulnerability')),
        input('First day', 'from', { type: 'date', ...setting('from') }),
        input('Last day', 'to', { type: 'date', ...setting('to') }),
        field('Format', select(FORMATS, setting('format')))),
      checkbox('Include only the hashes of records, not their content', 'hashes'),
      h('div.row', submit('Create report', report))))),
    problem(report.error),
    report.result && callout('good', `Downloaded ${report.result}`, h('p', 'An auditor checks it with ', code('instar report verify'), '.')),
  ];
  return { title: 'Reports', kinds: [], render };
}
