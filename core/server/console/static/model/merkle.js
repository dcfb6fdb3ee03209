/** @file Verifies proofs of the audit log's Merkle tree, as defined in RFC 6962, section 2.1. Hashes are Uint8Array values. */

import { isEqual, sha256 } from '../lib/bytes.js';

export const leafHash = (record) => sha256([0], record);
const nodeHash = (left, right) => sha256([1], left, right);

/** Returns the number of leaves in the left subtree: the largest power of two below size. */
function leftSize(size) {
  let left = 1;
  while (2 * left < size) left *= 2;
  return left;
}

function requireShape(isValid) {
  if (!isValid) throw new Error('The proof of the node does not fit the size of its log.');
}

/** Returns the root of a tree of `size` leaves that has `leaf` at `index`, by an inclusion proof. */
export async function rootOfInclusion(leaf, index, size, path) {
  requireShape(index >= 0 && index < size && (size === 1) === (path.length === 0));
  if (size === 1) return leaf;
  const [left, sibling, rest] = [leftSize(size), path.at(-1), path.slice(0, -1)];
  if (index < left) return nodeHash(await rootOfInclusion(leaf, index, left, rest), sibling);
  return nodeHash(sibling, await rootOfInclusion(leaf, index - left, size - left, rest));
}

/**
 * Reports whether a consistency proof shows that the newer tree begins with the older one.
 * @param {{size: number, root: Uint8Array}} older
 * @param {{size: number, root: Uint8Array}} newer
 * @param {Uint8Array[]} proof
 */
export async function isConsistent(older, newer, proof) {
  /** Returns the roots of a subtree's first oldSize leaves, and of all its leaves. */
  async function roots(oldSize, size, path, isLeftmost) {
    if (oldSize === size) {
      requireShape(path.length === (isLeftmost ? 0 : 1)); // a proof omits the root that the verifier has
      const root = isLeftmost ? older.root : path[0];
      return [root, root];
    }
    requireShape(oldSize < size && path.length > 0);
    const [left, sibling, rest] = [leftSize(size), path.at(-1), path.slice(0, -1)];
    if (oldSize <= left) {
      const [before, after] = await roots(oldSize, left, rest, isLeftmost);
      return [before, await nodeHash(after, sibling)];
    }
    const [before, after] = await roots(oldSize - left, size - left, rest, false);
    return [await nodeHash(sibling, before), await nodeHash(sibling, after)];
  }
  const [before, after] = await roots(older.size, newer.size, proof, true);
  return isEqual(before, older.root) && isEqual(after, newer.root);
}
