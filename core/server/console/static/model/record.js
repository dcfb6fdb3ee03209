/**
 * @file Decodes the bytes of an audit record (proto/instar/store/v1/record.proto).
 *
 * The API also has the record as JSON, but a proof covers only the bytes. So the page shows what the bytes say.
 */

import { toText } from '../lib/bytes.js';

const WIRE = { varint: 0, fixed64: 1, bytes: 2 };

/** Decodes a protobuf message whose fields 1, 2, … have the given names. Each name gets the list of its values. */
function decodeMessage(bytes, names) {
  let offset = 0;
  function take(length) {
    if (offset + length > bytes.length) throw new Error('The record is cut off.');
    offset += length;
    return bytes.slice(offset - length, offset);
  }
  function varint() {
    const [byte] = take(1);
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * varint();
  }
  const readers = {
    [WIRE.varint]: varint,
    [WIRE.fixed64]: () => new DataView(take(8).buffer).getBigInt64(0, true),
    [WIRE.bytes]: () => take(varint()),
  };
  const message = Object.fromEntries(names.map((name) => [name, []]));
  while (offset < bytes.length) {
    const tag = varint();
    const [name, read] = [names[(tag >> 3) - 1], readers[tag & 7]];
    if (!name || !read) throw new Error('The record has a field that this console does not know. Reload the page.');
    message[name].push(read());
  }
  return message;
}

const text = (values) => toText(values.at(-1));

function decodeWrite(bytes) {
  const op = decodeMessage(bytes, ['kind', 'id', 'delete', 'value', 'ifSeq']);
  const deletion = op.ifSeq.at(-1) ? 'deleted' : 'must not exist';
  const write = op.ifSeq.at(-1) ? 'written' : 'created';
  return { kind: text(op.kind), id: text(op.id), action: op.delete.at(-1) ? deletion : write, value: text(op.value) };
}

/** Returns who did what, when and why, with the written objects. */
export function decodeRecord(bytes) {
  const record = decodeMessage(bytes, ['format', 'meta', 'ops']);
  const meta = decodeMessage(record.meta.at(-1), ['principal', 'nanoseconds', 'verb', 'reason', 'requestID', 'cause', 'node']);
  return {
    principal: text(meta.principal),
    time: Number((meta.nanoseconds.at(-1) ?? 0n) / 1_000_000n),
    verb: text(meta.verb),
    reason: text(meta.reason),
    cause: meta.cause.at(-1),
    node: text(meta.node),
    writes: record.ops.map(decodeWrite),
  };
}
