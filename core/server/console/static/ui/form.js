/** @file Forms and their fields. */

import { h } from '../lib/dom.js';

/** A control with its label. */
export const field = (label, control) => h('label.field', h('span', label), control);

export const input = (label, name, props) => field(label, h('input', { name, autocomplete: 'off', ...props }));
export const checkbox = (label, name, props) => h('label.checkbox', h('input', { type: 'checkbox', name, ...props }), label);

/** A choice among labels by value. */
export const select = (labels, props) => h('select', props, Object.entries(labels).map(([value, label]) => h('option', { value }, label)));

const PERIODS = { '15m': 'Last 15 minutes', '1h': 'Last hour', '24h': 'Last day', '168h': 'Last week' };

/** Returns the period that the page's periodSelect has. */
export const periodOf = (page, fallback) => (Object.hasOwn(PERIODS, page.query.since) ? page.query.since : fallback);

/** A choice of the period until now, which it keeps in the address of the page. */
export function periodSelect(page, fallback, reload = (query) => page.reload(query)) {
  const onchange = (event) => reload({ since: event.target.value });
  return select(PERIODS, { name: 'since', 'aria-label': 'Period', value: periodOf(page, fallback), onchange });
}

/** The main button of a form. It keeps the focus while its task runs. */
export function submit(label, task, kind = 'primary') {
  return h('button.button', { type: 'submit', class: kind, 'aria-disabled': String(Boolean(task?.isRunning)) }, label);
}

/**
 * A form whose handler gets the values of its fields by name.
 * @param {'stack' | 'inline'} layout
 * @param {(values: Object<string, string>) => unknown} onSubmit
 */
export function form(layout, onSubmit, ...content) {
  function onsubmit(event) {
    event.preventDefault();
    return onSubmit(/** @type {Object<string, string>} */ (Object.fromEntries(new FormData(event.target))));
  }
  return h('form', { class: layout, onsubmit }, content);
}

/** A field that keeps its text in the address of the page. */
export function filterBox(page, label) {
  const oninput = (event) => page.setQuery({ q: event.target.value });
  return h('input', { type: 'search', name: 'q', 'aria-label': label, placeholder: label, value: page.query.q, oninput });
}

/** Returns the items whose text has all words of the page's filterBox. */
export function filtered(page, items, textOf) {
  const wanted = page.query.q?.toLowerCase().match(/\S+/g);
  return wanted ? items.filter((item) => wanted.every((word) => textOf(item).toLowerCase().includes(word))) : items;
}

/**
 * Work that the user starts, with its outcome. A double click starts it once.
 * @template {unknown[]} [Arguments=[Object<string, string>]]
 */
export class Task {
  isRunning = false;
  result;
  error;

  /** @param {(...args: Arguments) => Promise<unknown>} work */
  constructor(work) {
    this.work = work;
  }

  reset = () => {
    this.result = this.error = undefined;
  };

  /** @param {Arguments} args */
  run = async (...args) => {
    if (this.isRunning) return;
    this.isRunning = true;
    this.reset();
    try {
      this.result = await this.work(...args);
    } catch (error) {
      this.error = error;
    }
    this.isRunning = false;
  };
}
