/** @file Line icons on a grid of 16 units. They only decorate text. */

import { h } from '../lib/dom.js';

const CIRCLE = 'M14 8A6 6 0 1 1 2 8a6 6 0 0 1 12 0';

const paths = {
  overview: 'M2.5 2.5h4v6h-4zM9.5 2.5h4v3h-4zM2.5 11.5h4v2h-4zM9.5 8.5h4v5h-4z',
  rollouts: 'M2 12h12M2 12c6 0 3-7.5 9-7.5h3M12 2.5l2 2-2 2',
  scaling: 'M2 13h3V9h3V6h3V3h3',
  instances: 'M8 2l5.5 3v6L8 14l-5.5-3V5zM2.5 5L8 8l5.5-3M8 8v6',
  sources: 'M10.5 8a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0M1.5 8h4M10.5 8h4',
  events: 'M1.5 8h3L6 3l4 10 1.5-5h3',
  time: `${CIRCLE}M8 4.5V8l2.5 1.5`,
  audit: 'M11.5 7a4.5 4.5 0 1 1-9 0 4.5 4.5 0 0 1 9 0M10.5 10.5L14 14',
  policies: 'M8 2l5 2v4c0 3-2 5-5 6-3-1-5-3-5-6V4zM6 8l1.5 1.5L10 6.5',
  reports: 'M3.5 2h6l3 3v9h-9zM6 8h4M6 11h4',
  nodes: 'M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1',
  volumes: 'M2 9l2-6h8l2 6v4H2zM2 9h12M11.5 11h.1',
  copy: 'M5.5 5.5h8v8h-8zM2.5 10.5v-8h8',
  snapshots: 'M2 3h12v3H2zM3 6v7h10V6M6.5 9h3',
  drivers: 'M6 2v3M10 2v3M4 5h8v2a4 4 0 0 1-8 0zM8 11v3',
  environments: 'M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3',
  backups: 'M3 4c0-2.7 10-2.7 10 0S3 6.7 3 4v8c0 2.7 10 2.7 10 0V4M3 8c0 2.7 10 2.7 10 0',
  patches: 'M2 10l8-8 4 4-8 8zM4.5 7.5l4 4M7.5 4.5l4 4',
  certificates: 'M3.5 7h9v7h-9zM5.5 7V4.5a2.5 2.5 0 0 1 5 0V7M8 10v1',
  theme: `${CIRCLE}M8 2v12M8 5h3M8 8h4M8 11h3`,
  exit: 'M6 2.5H3v11h3M7 8h7M11.5 5.5L14 8l-2.5 2.5',
  menu: 'M2 4h12M2 8h12M2 12h12',
  check: 'M3.5 8.5l3 3 6-7',
  cross: 'M4.5 4.5l7 7M11.5 4.5l-7 7',
  good: `${CIRCLE}M5.5 8.2l1.8 1.8 3.2-3.8`,
  info: `${CIRCLE}M8 7.5V11M8 5v.1`,
  warn: 'M8 2l6.5 11.5h-13zM8 6.5V9M8 11.2v.1',
  bad: `${CIRCLE}M8 5v3.5M8 11v.1`,
};

/** @param {keyof typeof paths} name */
export const icon = (name) => h('svg.icon', { viewBox: '0 0 16 16', 'aria-hidden': 'true' }, h('path', { d: paths[name] }));
