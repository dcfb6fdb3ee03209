/** @file Problems with their effects below them, each with the button for its next step. */

import { h } from '../lib/dom.js';
import { icon } from '../ui/icons.js';
import { link, spoken, toneOf } from '../ui/parts.js';
import { riskDetails } from '../ui/problems.js';
import { remedyButton } from './service/recovery.js';

/** The overview shows this many effects of a node. Its own page has all. */
const FIRST_EFFECTS = 6;

function effectList({ effects, href, service }) {
  const shown = service || href === location.hash ? effects : effects.slice(0, FIRST_EFFECTS);
  return h('ul.effects', { 'aria-label': 'Its effects' },
    shown.map((effect) => item({ ...effect, since: undefined })), // the cause says when it began
    shown.length < effects.length && h('li.concern', link(href, `Show all ${effects.length} effects`)));
}

function item(concern) {
  const { message, href, effects = [] } = concern;
  const severity = concern.worst ?? concern.severity;
  const tone = toneOf(severity);
  const isDecision = severity === 'decision';
  const open = href && href !== location.hash &&
    h('a.button', { href, class: isDecision && 'primary' }, isDecision ? 'Review' : 'Open', spoken(`: ${message}`));
  return h('li', { key: message },
    h('div.concern',
      h('span.symbol', { class: tone }, icon(tone ?? 'info'), spoken(severity)),
      h('div', h('p', h('strong', message)), riskDetails(concern, 3)),
      remedyButton(concern), open),
    effects.length > 0 && effectList(concern));
}

/** A list of the result of findConcerns. */
export const concernList = (concerns) => h('ul.concerns', concerns.map(item));
