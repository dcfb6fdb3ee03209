# check-log.py EXPORT KEYS [CHECKPOINTS…]
import base64, datetime, hashlib, json, pathlib, re, subprocess, sys, tempfile

def need(condition, message):
    if not condition:
        sys.exit("NOT VERIFIED: " + message)

def is_signed(text, signature, key):
    parts = {"text": text, "sig": base64.b64decode(signature)[4:],
             "key": bytes.fromhex("302a300506032b6570032100") + base64.b64decode(key.split("+", 2)[2])[1:]}
    with tempfile.TemporaryDirectory() as folder:
        for name, data in parts.items():
            pathlib.Path(folder, name).write_bytes(data)
        command = "openssl pkeyutl -verify -pubin -keyform DER -inkey key -rawin -in text -sigfile sig"
        return subprocess.run(command.split(), cwd=folder, capture_output=True).returncode == 0

def fields(data):  # of a protobuf message, as (number, value)
    at = 0
    while at < len(data):
        tag, number, shift, at = data[at], 0, 0, at + 1
        while tag & 7 != 1:
            number, shift, at = number | (data[at] & 127) << shift, shift + 7, at + 1
            if data[at - 1] < 128:
                break
        size = {0: 0, 1: 8, 2: number}[tag & 7]
        yield tag >> 3, data[at:at + size] if tag & 7 else number
        at += size

def decode(seq, raw):
    parts = list(fields(raw))
    need(parts[0] == (1, 1), f"record {seq} has another format")
    meta, writes = dict(fields(parts[1][1])), [dict(fields(op)) for _, op in parts[2:]]
    time = datetime.datetime.fromtimestamp(int.from_bytes(meta[2], "little") // 10**9, datetime.timezone.utc)
    texts = {name: meta.get(n, b"").decode() for n, name in {1: "principal", 3: "verb", 4: "reason", 7: "node"}.items()}
    return {"seq": seq, "time": time.strftime("%Y-%m-%dT%H:%M:%SZ"), **texts,
            "writes": [{"kind": w[1].decode(), "id": w[2].decode(), "value": json.loads(w.get(4, "null"))} for w in writes]}

def root(subtrees):  # RFC 6962
    result = subtrees[-1]
    for left in reversed(subtrees[:-1]):
        result = hashlib.sha256(b"\1" + left + result).digest()
    return base64.b64encode(result).decode()

log = open(sys.argv[1], "rb")
need(log.readline() == b"instar audit export 1\n", "this is not an export")
note = log.read(int([log.readline() for _ in range(3)][2].split()[1]) + 1)
text, signatures = note.split(b"\n\n", 1)
keys = pathlib.Path(sys.argv[2]).read_text("utf-8-sig").split()
need(any(is_signed(text + b"\n", s, key) for s in signatures.split()[2::3] for key in keys), "none of the keys has signed the export")
origin, count, signed = text.decode().split("\n")
kept = set()
for name in sys.argv[3:]:
    found = re.findall(r"^(\S+)\n(\d+)\n(\S{43}=)$", pathlib.Path(name).read_text("utf-8-sig"), re.M)
    need(found, name + " has no checkpoint")
    kept.update(found)
roots, subtrees, restored = {int(size): None for _, size, _ in kept}, [], {}
for seq in range(1, int(count) + 1):
    line = log.readline().split()
    need(len(line) == 4 and line[1] == b"%d" % seq, f"record {seq} is missing")
    raw = log.read(int(line[2]) + 1)[:-1]
    subtrees.append(hashlib.sha256(b"\0" + raw).digest())
    need(subtrees[-1].hex().encode() == line[3], f"record {seq} was changed")
    while len(subtrees) > bin(seq).count("1"):
        subtrees[-2:] = [hashlib.sha256(b"\1" + subtrees[-2] + subtrees[-1]).digest()]
    if seq in roots:
        roots[seq] = root(subtrees)
    record = decode(seq, raw)
    restored.update((w["value"]["previous"]["origin"], w["value"]["previous"]["size"]) for w in record["writes"] if w["kind"] == "lineage")
    print(json.dumps(record))
need(root(subtrees) == signed, "the records are not those that were signed")
lost = {c for c in kept if c[0] in restored and int(c[1]) > restored[c[0]]}
for _, size, head in sorted(kept - lost):
    need(int(size) <= int(count), f"the export ends before the checkpoint of {size} records")
    need(roots[int(size)] == head, f"the first {size} records differ from their checkpoint")
print(f"VERIFIED {origin}: {count} records, {len(kept - lost)} checkpoints match, {len(lost)} were discarded by a restore", file=sys.stderr)
