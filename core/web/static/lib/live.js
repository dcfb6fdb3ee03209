/** @file Streams that reconnect, and the stream of changes that keeps views current. */

import { events } from './api.js';
import { redraw } from './dom.js';
import { SECOND, sleep, visible } from './time.js';

/** The API sends a heartbeat every 10 seconds. A stream that is silent for this long is broken. */
const MAX_SILENCE = 25 * SECOND;
const MIN_BACKOFF = SECOND / 2;
const MAX_BACKOFF = 5 * SECOND;

/** @type {{state: 'connecting' | 'live' | 'lost'}} The state of the stream of changes. */
export const connection = { state: 'connecting' };

/**
 * Reads a stream again and again, with back-off, until the signal aborts.
 *
 * A hidden tab closes its streams: over HTTP/1.1, all tabs together have only six connections.
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => Promise<void>} read
 * @param {(error?: Error) => void} onEnd Called when the stream has ended or failed by itself.
 */
export async function keepReading(signal, read, onEnd) {
  let backoff = MIN_BACKOFF;
  while (!signal.aborted) {
    await visible();
    const began = Date.now();
    const attempt = new AbortController();
    document.addEventListener('visibilitychange', () => attempt.abort(), { signal: attempt.signal });
    const closed = AbortSignal.any([signal, attempt.signal]);
    const error = await read(closed).catch((failure) => failure);
    if (closed.aborted) continue;
    attempt.abort();
    onEnd(error);
    redraw();
    backoff = Date.now() - began > MAX_BACKOFF ? MIN_BACKOFF : Math.min(2 * backoff, MAX_BACKOFF);
    await sleep(backoff);
  }
}

/**
 * Reports the kind of each changed object. After each connect it reports no kind, because anything may have changed.
 * @param {AbortSignal} signal
 * @param {(kind?: string) => void} onChange
 */
export function followChanges(signal, onChange) {
  async function read(closed) {
    const silence = new AbortController();
    const startTimer = () => setTimeout(() => silence.abort(), MAX_SILENCE);
    let timer = startTimer();
    let isFirst = true;
    for await (const { kind } of events('watch', {}, AbortSignal.any([closed, silence.signal]))) {
      clearTimeout(timer);
      timer = startTimer();
      connection.state = 'live';
      if (kind || isFirst) onChange(kind);
      isFirst = false;
    }
  }
  connection.state = 'connecting';
  keepReading(signal, read, () => (connection.state = 'lost'));
}
