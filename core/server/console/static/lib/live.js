/** @file Streams that reconnect, and the stream of changes that keeps views current. */

import { events, request } from './api.js';
import { redraw } from './dom.js';
import { SECOND, sleep, visible } from './time.js';

/** The API sends a heartbeat every 10 seconds. A stream that is silent for this long is broken. */
const MAX_SILENCE = 25 * SECOND;
const MIN_BACKOFF = SECOND / 2;
const MAX_BACKOFF = 5 * SECOND;

/** Over HTTP/1.1, all tabs together have six connections. A tab has up to two streams, and other requests need the rest. */
const STREAMING_TABS = 2;

/** @type {{state: 'connecting' | 'live' | 'polling' | 'lost'}} The state of the stream of changes. Polling: only other requests work. */
export const connection = { state: 'connecting' };

let streaming = new AbortController();

/** Returns a signal that aborts when the tab begins to poll. */
export const untilPolling = () => streaming.signal;

/** Runs read, unless the streams of other tabs have taken the connections. */
async function withFreeConnection(read) {
  // A file from the cache has no protocol.
  const isLimited = !performance.getEntries().some((entry) => entry instanceof PerformanceResourceTiming && /^h[23]/.test(entry.nextHopProtocol));
  if (!isLimited || !navigator.locks) return read();
  for (let slot = 0; slot < STREAMING_TABS; slot++) {
    if (await navigator.locks.request(`instar.stream ${slot}`, { ifAvailable: true }, (lock) => lock && read().then(() => true))) break;
  }
  return undefined;
}

/** Finds out whether only the stream has failed, for example at a proxy that buffers it. */
async function checkNode() {
  const answer = request('GET', 'whoami', { signal: AbortSignal.timeout(MAX_BACKOFF) });
  connection.state = await answer.then(() => 'polling', () => 'lost');
  if (connection.state !== 'polling') return;
  streaming.abort();
  streaming = new AbortController();
}

/**
 * Reads a stream again and again, with back-off, until the signal aborts.
 * A hidden tab closes its streams.
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => Promise<void>} read
 * @param {(error?: Error) => unknown} onEnd Called when the stream has ended or failed by itself.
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
    await onEnd(error);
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
  keepReading(signal, (closed) => withFreeConnection(() => read(closed)), checkNode);
}
