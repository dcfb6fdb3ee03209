/** @file Incidents: each has its cause, the services that customers miss, and the buttons for the next step. */

import { h } from '../lib/dom.js';
import { count } from '../lib/format.js';
import { icon } from '../ui/icons.js';
import { spoken, toneOf } from '../ui/parts.js';
import { riskDetails } from '../ui/problems.js';
import { remedyButton } from './service/recovery.js';

/** An incident shows this many services. The others are folded away with what else follows from it. */
const FIRST_SERVICES = 6;

/**
 * Returns one effect for each service that is down or calls one that is, that waits for a decision, or that has lost writes.
 * @param {Data} incident
 */
function urgentEffects({ effects, service }) {
  const ofOthers = Map.groupBy(effects.filter((effect) => effect.service !== service), (effect) => effect.service);
  const isUrgent = ({ isDown, code }) => isDown || ['callee_down', 'writes_lost'].includes(code);
  return [...ofOthers.values()].map((all) => all.find(remedyButton) ?? all.find(isUrgent)).filter(Boolean);
}

/** @param {Data} incident */
function effectList(incident) {
  const urgent = urgentEffects(incident);
  const shown = urgent.slice(0, FIRST_SERVICES);
  const folded = incident.effects.filter((effect) => !shown.includes(effect));
  const { missed, impaired } = incident;
  const some = (names) => (names.length > FIRST_SERVICES ? count(names.length, 'service') : names.join(', '));
  const line = (effect, details) => h('li', { key: effect.message }, row(effect, details));

  return h('div.effects',
    missed.length > 0 && h('h3', `Customers miss ${some(missed)}`),
    impaired.length > 0 && h('h3', `Customers may get errors from ${some(impaired)}`),
    shown.length > 0 && h('ul', shown.map((effect) => line({ ...effect, message: effect.brief ?? effect.message }))),
    folded.length > 0 && h('details', { open: incident.href === location.hash },
      h('summary', `${count(folded.length, 'more problem follows', 'more problems follow')} from this`),
      // The cause says when it began.
      h('ul', folded.map((effect) => line(effect, riskDetails({ ...effect, since: undefined }, 3))))));
}

/**
 * @param {Data} concern
 * @param {import('../lib/dom.js').Content} details
 */
function row(concern, details) {
  const { message, href } = concern;
  const severity = concern.worst ?? concern.severity;
  const tone = toneOf(severity);
  const isDecision = severity === 'decision';
  const open = href && href !== location.hash &&
    h('a.button', { href, class: isDecision && 'primary' }, isDecision ? 'Review' : 'Open', spoken(`: ${message}`));
  return h('div.concern',
    h('span.symbol', { class: tone }, icon(tone ?? 'info'), spoken(severity)),
    h('div', h('p', h('strong', message)), details),
    remedyButton(concern), open);
}

/** A list of the result of findConcerns. The key has no message, whose change would fold an open incident again. */
export const concernList = (concerns) => h('ul.concerns', concerns.map((concern, i) =>
  h('li', { key: concern.effects.length > 0 ? `${i} ${concern.code}` : concern.message },
    row(concern, riskDetails(concern, 3)),
    concern.effects.length > 0 && effectList(concern))));
