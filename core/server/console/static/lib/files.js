/** @file Files on the user's machine. */

import { toHex } from './bytes.js';
import { MINUTE } from './time.js';

/** Saves text or a Blob as a download. Its type keeps the browser from showing it in the console's origin. */
export function saveFile(name, content) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), MINUTE);
}

/** Reads a text file in UTF-8, or in UTF-16 as PowerShell writes it. */
export async function readTextFile(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return new TextDecoder({ fffe: 'utf-16le', feff: 'utf-16be' }[toHex(bytes.slice(0, 2))] ?? 'utf-8').decode(bytes);
}
