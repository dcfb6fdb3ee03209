/** @file Proves that a record is in the log of a checkpoint. It trusts only the checkpoint and keys of the user, not the node. */

import { get } from '../lib/api.js';
import { fromBase64, fromHex, fromText, toHex } from '../lib/bytes.js';
import { isConsistent, leafHash, rootOfInclusion } from './merkle.js';

/** A checkpoint of C2SP: origin, size and root, then an empty line and signatures. A code page may have changed the dash before them. */
const CHECKPOINT = /^((.+)\n([1-9]\d{0,14})\n([A-Za-z\d+/]{43}=)\n)\n?((?:\S{1,3} \S+ \S+\n)*)/gm;
const SIGNATURE = /^\S{1,3} (\S+) ([A-Za-z\d+/]{91}=)$/gm;
/** A verifier key: name, key id, and an Ed25519 key after one byte for the algorithm. */
const KEY = /^([^+]+)\+[\da-f]{8}\+([A-Za-z\d+/]{44})$/;
const KEY_ID_LENGTH = 4;

/** Returns the newest checkpoint in a text. */
function parseCheckpoint(text) {
  const normal = text.split('\n').map((line) => `${line.trim()}\n`).join('');
  const all = Array.from(normal.matchAll(CHECKPOINT), ([, body, origin, size, root, signatures]) => (
    { body, origin, size: Number(size), root: fromBase64(root), signatures }
  ));
  if (all.length === 0) throw new Error('This is not a checkpoint. A checkpoint begins with three lines: origin, size and root hash.');
  return all.reduce((a, b) => (b.size > a.size ? b : a));
}

/** Returns the name of a key that has signed the checkpoint. */
async function findSigner(checkpoint, keys) {
  for (const text of keys) {
    const [, name, data] = text.match(KEY) ?? [];
    if (!name) throw new Error('This is not a public key. Use the file signer.pub of a node: NAME+KEYHASH+KEYDATA.');
    const key = await crypto.subtle.importKey('raw', fromBase64(data).slice(1), 'Ed25519', false, ['verify']);
    for (const [, signer, encoded] of checkpoint.signatures.matchAll(SIGNATURE)) {
      const signature = fromBase64(encoded).slice(KEY_ID_LENGTH);
      if (signer === name && (await crypto.subtle.verify('Ed25519', key, signature, fromText(checkpoint.body)))) return name;
    }
  }
  throw new Error('The checkpoint has no valid signature of your keys.');
}

function parseHashes(hashes) {
  return (hashes ?? []).map((hex) => {
    if (!/^[\da-f]{64}$/.test(hex)) throw new Error('The proof of the node has a value that is not a SHA-256 hash.');
    return fromHex(hex);
  });
}

/**
 * Verifies a record, and throws the reason if that fails.
 * @param {number} seq
 * @param {Uint8Array} raw The bytes of the record that the user sees.
 * @param {string} checkpointText
 * @param {string} keysText Public keys with spaces between them; empty: the signature is not checked.
 * @returns {Promise<string[]>} What was verified, in sentences.
 */
export async function proveRecord(seq, raw, checkpointText, keysText) {
  const checkpoint = parseCheckpoint(checkpointText);
  if (seq > checkpoint.size) throw new Error(`The checkpoint ends at record ${checkpoint.size}, before this record. Use a newer one.`);
  const leaf = await leafHash(raw);
  const keys = keysText.match(/\S+/g);
  const signer = keys && (await findSigner(checkpoint, keys));

  const { size, path, receipt } = await get(`audit/records/${seq}/proof`);
  const origins = `The checkpoint is of ${checkpoint.origin}, the log of ${receipt.origin}.`;
  if (size < checkpoint.size) throw new Error(`The log has ${size} records, fewer than your checkpoint. ${origins}`);
  const root = await rootOfInclusion(leaf, seq - 1, size, parseHashes(path));
  const { hashes } = await get('audit/consistency', { first: checkpoint.size, second: size });
  if (!(await isConsistent(checkpoint, { size, root }, parseHashes(hashes)))) {
    throw new Error(`This record or the log does not match your checkpoint. ${origins}`);
  }
  return [
    `The hash of this record begins with ${toHex(leaf).slice(0, 16)}.`,
    `It is record ${seq} of the ${checkpoint.size} records in your checkpoint, and the log has only grown since.`,
    signer ? `${signer} has signed the checkpoint.` : 'The signature was not checked, because you gave no key.',
  ];
}
