/** @file An open view: its address, and its data, which it keeps current. */

import { Problem, queryString } from './api.js';
import { redraw } from './dom.js';
import { connection } from './live.js';
import { SECOND, visible } from './time.js';

/**
 * @typedef {object} View
 * @property {string} title
 * @property {() => Promise<Data>} [load] Reads the data for render.
 * @property {(data: Data) => import('./dom.js').Content} render
 * @property {string[]} [kinds] The kinds of objects whose changes need a new load. Default: all.
 * @property {boolean} [polls] The data also changes without an event, as measurements do.
 */

/** Nodes measure at this interval. */
const POLL_INTERVAL = 5 * SECOND;
const MIN_PAUSE = SECOND / 4;

export class Page {
  /** @type {Data | undefined} The latest data. It stays when a later load fails. */
  data;
  /** @type {Error | undefined} Why the latest load failed. */
  error;

  #closed = new AbortController();
  #isStale = false;
  #isUrgent = false;
  #isLoading = false;
  #hadEvent = false;
  #endPause = () => {};

  /** @param {(page: Page) => View} createView */
  constructor(createView) {
    const [, path, query] = location.hash.match(/^#?([^?]*)(.*)$/) ?? [];
    this.address = location.hash;
    this.path = path.split('/').filter(Boolean);
    this.query = Object.fromEntries(new URLSearchParams(query));
    /** Aborts when the user leaves the view. */
    this.signal = this.#closed.signal;
    this.view = createView(this);

    const timer = setInterval(() => this.#poll(), POLL_INTERVAL);
    this.signal.addEventListener('abort', () => clearInterval(timer));
    this.changed();
    redraw();
  }

  close() {
    this.#closed.abort();
  }

  /** Puts settings of the view into its address, so that the user can send it. */
  setQuery(values) {
    Object.assign(this.query, values);
    history.replaceState(null, '', `#/${this.path.join('/')}${queryString(this.query)}`);
  }

  /** Loads without delay, because the user waits. */
  reload(query = {}) {
    if (this.signal.aborted) return;
    this.setQuery(query);
    this.#isUrgent = true;
    this.#endPause();
    this.changed();
  }

  /** Loads soon, if the view shows objects of this kind. Without a kind, anything may have changed. */
  changed(kind) {
    if (kind && this.view.kinds?.includes(kind) === false) return;
    this.#isStale = true;
    this.#hadEvent ||= Boolean(kind);
    if (!this.#isLoading) this.#loadWhileStale();
  }

  /** An event can arrive a moment before the API's lists have its change, so the last event is followed by one more load. */
  #poll() {
    const mayRecover = this.error && (!(this.error instanceof Problem) || this.error.isTemporary);
    if (this.view.polls || this.#hadEvent || mayRecover || connection.state !== 'live') this.changed();
    this.#hadEvent = false;
  }

  /** Runs one load at a time. The pause grows with the duration of a load, so a large cluster is not kept busy. */
  async #loadWhileStale() {
    this.#isLoading = true;
    while (this.#isStale && !this.signal.aborted) {
      this.#isStale = this.#isUrgent = false;
      const began = performance.now();
      await this.#load();
      if (!this.#isUrgent) await this.#pause(Math.min(MIN_PAUSE + 2 * (performance.now() - began), POLL_INTERVAL));
      await visible();
    }
    this.#isLoading = false;
  }

  async #load() {
    try {
      this.data = (await this.view.load?.()) ?? {};
      this.error = undefined;
    } catch (error) {
      this.error = /** @type {Error} */ (error);
    }
    redraw();
  }

  #pause(ms) {
    return new Promise((resolve) => {
      this.#endPause = () => resolve(undefined);
      setTimeout(resolve, ms);
    });
  }
}
