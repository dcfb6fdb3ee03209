/** @file Tables. A long one has only its visible rows in the document. */

import { h, redraw } from '../lib/dom.js';
import { empty } from './parts.js';

/** Up to this many rows are all in the document, where the browser's search finds them. */
const MAX_PLAIN_ROWS = 200;
/** In pixels, as in parts.css. */
const ROW_HEIGHT = 44;
/** Rows above and below the visible ones, for fast scrolling and the Tab key. */
const SPARE_ROWS = 12;
/** Rows are exchanged this many at a time, so most frames of scrolling change nothing in the document. */
const BATCH_ROWS = 4;

/** @type {Map<string, Element>} The scrolling element of each table, by label. */
const scrollers = new Map();

/**
 * A title, a function that returns the content of a cell, and a layout. A wide column takes the spare room and wraps.
 * @typedef {[string, (row: Data) => import('../lib/dom.js').Content, ('number' | 'wide')?]} Column
 */

function visibleRange(label, total) {
  const length = Math.ceil(innerHeight / ROW_HEIGHT) + 2 * SPARE_ROWS;
  const top = BATCH_ROWS * Math.floor((scrollers.get(label)?.scrollTop ?? 0) / ROW_HEIGHT / BATCH_ROWS);
  const first = Math.max(0, Math.min(top - SPARE_ROWS, total - length));
  return [first, Math.min(first + length, total)];
}

const spacer = (rows) => rows > 0 && h('tr', { 'aria-hidden': 'true', style: { height: `${rows * ROW_HEIGHT}px` } });

/**
 * @param {object} table
 * @param {string} table.label Unique in its view.
 * @param {Data[]} [table.rows]
 * @param {(Column | false)[]} table.columns
 * @param {(row: Data) => string} [table.key] Identifies a row, so that the focus stays with it.
 * @param {import('../lib/dom.js').Content} [table.none] Shown instead of an empty table.
 */
export function table({ label, rows, columns, key, none = 'None.' }) {
  if (!rows?.length) return empty(none);
  const shown = /** @type {Column[]} */ (columns.filter(Boolean));
  const isLong = rows.length > MAX_PLAIN_ROWS;
  const [first, end] = isLong ? visibleRange(label, rows.length) : [0, rows.length];

  /** One long name must not push the other columns off the screen. */
  const fit = (content, layout) => (isLong || layout ? content : h('div.cell', content));

  const rendered = (element) => {
    scrollers.set(label, element);
    element.onscroll = () => {
      if (isLong && visibleRange(label, rows.length)[0] !== first) redraw();
    };
  };

  return h('div.table', { class: isLong && 'long', role: 'group', 'aria-label': label, tabindex: 0, rendered },
    h('table', { 'aria-rowcount': rows.length + 1 },
      h('thead', h('tr', { 'aria-rowindex': 1 }, shown.map(([title, , layout]) => h('th', { scope: 'col', class: layout }, title)))),
      h('tbody',
        spacer(first),
        rows.slice(first, end).map((row, i) =>
          h('tr', { key: key?.(row) ?? first + i, 'aria-rowindex': first + i + 2 },
            shown.map(([title, cell, layout]) => h('td', { class: layout, 'data-title': title }, fit(cell(row), layout))))),
        spacer(rows.length - end))));
}
