/** @file Problems with their effects below them, each with the button for its next step. */

import { h } from '../lib/dom.js';
import { icon } from '../ui/icons.js';
import { spoken, toneOf } from '../ui/parts.js';
import { riskDetails } from '../ui/problems.js';
import { remedyButton } from './service/recovery.js';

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
    effects.length > 0 && h('ul.effects', { 'aria-label': 'Its effects' }, effects.map(item)));
}

/** A list of the result of findConcerns. */
export const concernList = (concerns) => h('ul.concerns', concerns.map(item));
