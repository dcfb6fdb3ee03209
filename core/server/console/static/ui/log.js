/** @file Lines of programs, in a box that stays at its end until the user scrolls up. */

import { h } from '../lib/dom.js';
import { clock, count, dateTime } from '../lib/format.js';
import { button, empty, muted } from './parts.js';

/** @typedef {{key: number, text: string, time?: string, stream?: string, instance?: string}} Line */

export const MAX_LINES = 1000;
/** Of a line on the screen. A thousand lines of 64 KiB would freeze the browser. */
const MAX_CHARACTERS = 2000;
/** Colours and cursor movements for terminals. */
const ESCAPES = /\x1b\[[0-?]*[ -/]*[@-~]/g; // eslint-disable-line no-control-regex -- they begin with one

/** @returns {Line} */
export const plainLine = (line, key) => ({ ...line, key, text: (line.text ?? '').replace(ESCAPES, '') });

/** Returns the content of a download. @param {Line[]} lines */
export function logText(lines) {
  return lines.map(({ time, instance, text }) => `${[time, instance, text].filter(Boolean).join(' ')}\n`).join('');
}

/** Lines of several instances may be days apart, so they have their date. @param {Line} line */
function logLine({ key, time, stream, text, instance }) {
  const hidden = text.length - MAX_CHARACTERS;
  return h('p', { key, class: stream },
    time && h('time', { title: dateTime(time) }, instance ? dateTime(time) : clock(time)),
    instance && h('span.origin', instance),
    h('span', text.slice(0, MAX_CHARACTERS),
      hidden > 0 && muted(` … ${count(hidden, 'more character')} in the download`)));
}

export class LogBox {
  /** @type {Line[] | undefined} The lines that stay on the screen while the user has scrolled up. */
  held;
  #followedTop = 0;

  follow = () => {
    this.held = undefined;
  };

  followButton() {
    return this.held && button('Follow', this.follow, 'primary');
  }

  /**
   * @param {Line[]} latest
   * @param {string} none Shown without lines.
   * @param {Line[]} shown
   */
  render(latest, none, shown = this.held ?? latest) {
    const onscroll = ({ target }) => {
      const isAtEnd = target.scrollHeight - target.scrollTop - target.clientHeight < 8;
      if (isAtEnd) this.follow();
      else if (target.scrollTop < this.#followedTop) this.held ??= [...latest]; // a resize also moves the end away
    };
    const rendered = (element) => {
      if (this.held) return;
      element.scrollTop = element.scrollHeight;
      this.#followedTop = element.scrollTop;
    };
    return h('div.log', { role: 'log', 'aria-live': 'off', 'aria-label': 'Output', tabindex: 0, onscroll, rendered },
      shown.map(logLine), shown.length === 0 && empty(none));
  }
}
