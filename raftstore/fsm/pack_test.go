package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/e2e/soak"
)

var shortWindow = Options{Window: 100, OpenDamaged: true}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// grow appends records up to last, which depend only on their numbers. Objects live for some records, for several
// spans, or for ever, and many are created again. Each value has padding further bytes.
func grow(t testing.TB, m *Machine, last uint64, padding int) {
	t.Helper()
	apply(t, m, identityEntry(t))
	var records [][]byte
	for seq := m.Position().Seq + 1; seq <= last; seq++ {
		random := rand.New(rand.NewPCG(seq, 1))
		ids := []string{fmt.Sprint("often-", random.IntN(4)), fmt.Sprint("run-", seq/50)}
		if seq%100 == 0 {
			ids = append(ids, fmt.Sprint("rare-", random.IntN(8)))
		}

		ops := []core.Op{del(fmt.Sprint("run-", seq/50-1), core.AnySeq)}
		for _, id := range ids {
			op := del(id, core.AnySeq)
			if random.IntN(3) > 0 {
				op.Delete, op.Value = false, fmt.Append(nil, id, " at ", seq, strings.Repeat(".", padding))
			}
			ops = append(ops, op)
		}
		if seq%1000 == 7 {
			ops = append(ops, put(fmt.Sprint("lasting-", seq), 0))
		}
		records = append(records, encode(t, int64(seq), fmt.Sprint("request-", seq), ops...))
	}
	apply(t, m, group(1+last, records...))
	flush(t, m)
}

func pack(t testing.TB, m *Machine) uint64 {
	t.Helper()
	records, err := m.Pack(t.Context(), nil)
	must(t, err)
	return records
}

// answers is what a machine says about one record.
type answers struct {
	record                 core.Record
	objects                []core.Object
	root                   core.Hash
	inclusion, consistency []core.Hash
}

func answersAt(t testing.TB, m *Machine, seq uint64) (a answers) {
	t.Helper()
	var err error
	a.record, err = m.Record(seq)
	must(t, err)
	for _, prefix := range []string{"", "ra"} {
		objects, err := m.List(core.KindService, prefix, seq)
		must(t, err)
		a.objects = append(a.objects, objects...)
	}
	for _, id := range []string{"often-1", "rare-2", "lasting-1007", "never", fmt.Sprint("run-", seq/50)} {
		object, err := m.Get(core.KindService, id, seq)
		if !core.IsNotFound(err) {
			must(t, err)
		}
		a.objects = append(a.objects, object)
	}

	must(t, m.Tree(func(nodes audit.Nodes, head core.TreeHead) (err error) {
		a.root, err = audit.RootAt(nodes, seq)
		must(t, err)
		a.inclusion, err = audit.ProveInclusion(nodes, seq, head.Size)
		must(t, err)
		a.consistency, err = audit.ProveConsistency(nodes, seq, head.Size)
		return err
	}))
	return a
}

// wantSame compares two machines at every step-th record, and at the ends of all spans.
func wantSame(t testing.TB, m, plain *Machine, step uint64) {
	t.Helper()
	for seq := uint64(1); seq <= plain.Position().Seq; seq++ {
		if seq%step != 0 && (seq+1)%spanRecords > 2 {
			continue
		}
		if got, want := answersAt(t, m, seq), answersAt(t, plain, seq); !reflect.DeepEqual(got, want) {
			t.Fatalf("at record %d:\n got %+v\nwant %+v", seq, got, want)
		}
	}
	verify(t, m)
}

func countKeys(t testing.TB, m *Machine, bucket []byte) (n int) {
	t.Helper()
	must(t, m.file.View(func(tx *bolt.Tx) error {
		n = tx.Bucket(bucket).Stats().KeyN
		return nil
	}))
	return n
}

func storedFormat(t testing.TB, m *Machine) (format uint32) {
	t.Helper()
	must(t, m.file.View(func(tx *bolt.Tx) error {
		format = binary.BigEndian.Uint32(tx.Bucket(bucketState).Get(keyPosition))
		return nil
	}))
	return format
}

func TestPackingChangesNoAnswer(t *testing.T) {
	soak.Again(t)
	m, plain := open(t, shortWindow), open(t, shortWindow)
	for _, step := range []struct {
		last, packed uint64
		format       uint32
	}{{1123, 0, 1}, {1124, 1024, 2}, {3300, 2048, 2}, {4200, 1024, 2}} {
		grow(t, m, step.last, 0)
		grow(t, plain, step.last, 0)
		if got := pack(t, m); got != step.packed || storedFormat(t, m) != step.format {
			t.Fatalf("%d records were packed, in format %d; want %+v", got, storedFormat(t, m), step)
		}
	}

	step := uint64(1)
	if testing.Short() {
		step = 13
	}
	wantSame(t, m, plain, step)

	unpacked := map[uint64]bool{}
	_, err := m.EachCurrent([]core.Kind{core.KindService}, func(o core.Object) error {
		if o.Seq <= 4096 {
			unpacked[o.Seq] = true
		}
		return nil
	})
	must(t, err)
	if got, want := countKeys(t, m, bucketRecords), 4200-4096+len(unpacked); got != want {
		t.Errorf("%d records are not packed, want %d", got, want)
	}
	if got, all := countKeys(t, m, bucketHistory), countKeys(t, plain, bucketHistory); got > all/20 {
		t.Errorf("%d of %d versions are left in the index", got, all)
	}
}

func TestLoadingNeedsNoBlockAndNoHistory(t *testing.T) {
	m := open(t, shortWindow)
	grow(t, m, 2200, 0)
	want, err := m.List(core.KindService, "", 0)
	must(t, err)
	pack(t, m)
	must(t, m.file.Update(func(tx *bolt.Tx) error {
		must(t, tx.DeleteBucket(bucketBlocks))
		must(t, tx.DeleteBucket(bucketHistory))
		_, err := tx.CreateBucket(bucketHistory)
		return err
	}))

	var got []core.Object
	head, err := m.EachCurrent([]core.Kind{core.KindService}, func(o core.Object) error {
		grow(t, m, m.Position().Seq+30, 0)
		got = append(got, o)
		return nil
	})
	if err != nil || head.Size != 2200 || !reflect.DeepEqual(got, want) {
		t.Fatalf("at %d: %v\n got %+v\nwant %+v", head.Size, err, got, want)
	}
}

func fileSize(t testing.TB, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Size()
}

// loosePadding makes 2,048 records so large that the file is compacted after they are packed.
const loosePadding = 7000

func TestCompactionKeepsReadersAndUnwrittenChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	m := openAt(t, path, shortWindow)
	grow(t, m, 2200, loosePadding)
	pack(t, m)
	apply(t, m, group(5000, encode(t, 5000, "", put("in memory", 0))))
	want, before := answersAt(t, m, 1500), fileSize(t, path)

	reader, err := m.acquire()
	must(t, err)
	_, err = m.Compact(t.Context())
	must(t, err)
	if damage, err := reader.check(t.Context()); err != nil || damage.Err() != nil {
		t.Errorf("an earlier reader gets %v, %v", damage, err)
	}
	reader.release()
	shut(t, m)

	m = openAt(t, path, Options{})
	defer shut(t, m)
	if after := fileSize(t, path); after > before/2 || !reflect.DeepEqual(answersAt(t, m, 1500), want) {
		t.Errorf("%d bytes became %d, with %d records", before, after, m.Position().Seq)
	}
	if freed, err := m.Compact(t.Context()); freed != 0 || err != nil {
		t.Errorf("a second compaction: %d, %v", freed, err)
	}
}

// FuzzDecodeBlock gives each input a valid checksum, like someone who forges a snapshot file.
func FuzzDecodeBlock(f *testing.F) {
	encoder, err := newEncoder()
	must(f, err)
	valid, _ := unseal(encodeBlock(encoder, 3, slices.Repeat([][]byte{encode(f, 1, "r", put("a", 0))}, spanRecords)))
	size, frame := binary.BigEndian.Uint32(valid[8:]), valid[blockHeaderBytes:]
	zeros := encoder.EncodeAll(make([]byte, 1<<20), nil)
	f.Add(size, frame)
	f.Add(size-1, frame)
	f.Add(size, frame[:len(frame)/2])
	f.Add(uint32(1<<20), zeros)
	f.Add(uint32(1000), bytes.Repeat(zeros, 100))
	f.Add(uint32(100<<20), bytes.Repeat(zeros, 100))

	f.Fuzz(func(t *testing.T, size uint32, frame []byte) {
		sealed := seal(append(binary.BigEndian.AppendUint32(seqKey(3), size), frame...))
		var buffer []byte
		records, err := decodeBlock(3, sealed, &buffer)
		if limit := min(int(size), maxBlockBytes) + 16<<10; cap(buffer) > limit {
			t.Fatalf("%d bytes were reserved for a block of %d", cap(buffer), size)
		}
		if err != nil {
			if core.CodeOf(err) != core.CodeCorrupt {
				t.Fatal(err)
			}
			return
		}

		if total := len(bytes.Join(records, nil)); len(records) != spanRecords || total > int(size) {
			t.Fatalf("%d records with %d bytes came from a block of %d", len(records), total, size)
		}
		if _, err := effectsOf(1, records); err != nil && core.CodeOf(err) != core.CodeCorrupt {
			t.Fatal(err)
		}
		if _, err := decodeBlock(4, sealed, &buffer); err == nil {
			t.Fatal("the block was accepted for another span")
		}
	})
}
