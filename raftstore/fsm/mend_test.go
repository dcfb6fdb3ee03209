package fsm

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
)

const agedRecords = 3300

// aged returns a file whose first two spans are packed, and a machine with the same log that has packed nothing.
func aged(t *testing.T) (data []byte, plain *Machine) {
	t.Helper()
	m, plain := open(t, shortWindow), open(t, shortWindow)
	grow(t, m, 2200, 0)
	pack(t, m)
	grow(t, m, agedRecords, 0)
	grow(t, plain, agedRecords, 0)

	var file bytes.Buffer
	must(t, m.WriteTo(&file, nil))
	return file.Bytes(), plain
}

func openCopy(t *testing.T, data []byte, harms ...harm) *Machine {
	t.Helper()
	path := filepath.Join(t.TempDir(), "state.db")
	must(t, os.WriteFile(path, data, 0o600))
	m := openAt(t, path, Options{VerifyBytes: 1})
	t.Cleanup(func() { shut(t, m) })
	for _, h := range harms {
		must(t, m.file.Update(h))
	}
	return m
}

type harm = func(*bolt.Tx) error

func flipIn(bucket *bolt.Bucket, key []byte) error {
	value := bytes.Clone(bucket.Get(key))
	value[len(value)-1] ^= 1
	return bucket.Put(key, value)
}

func flip(bucket, key []byte) harm {
	return func(tx *bolt.Tx) error { return flipIn(tx.Bucket(bucket), key) }
}

func flipBlock(number uint64) harm {
	return func(tx *bolt.Tx) error { return flipIn(tx.Bucket(bucketBlocks).Bucket(blockKey(number)), keyBlock) }
}

func mendWith(t *testing.T, m *Machine, sources ...Source) Mended {
	t.Helper()
	result, err := m.Mend(t.Context(), nil, sources...)
	must(t, err)
	return result
}

func TestMend(t *testing.T) {
	data, plain := aged(t)
	liar := func(ctx context.Context, r Range) ([][]byte, error) {
		return plain.RawRecords(ctx, Range{r.First - 1, r.Last - 1})
	}
	record := func(seq uint64) harm { return flip(bucketRecords, seqKey(seq)) }
	node := func(seq uint64) harm { return flip(bucketTree, seqKey(seq)) }
	lasting := objectKey("service", "lasting-7")
	ghost := func(tx *bolt.Tx) error {
		return tx.Bucket(bucketHistory).Put(historyKey(objectKey("service", "x"), 9), pointer{length: 3}.history())
	}
	createdLater := func(tx *bolt.Tx) error {
		value := bytes.Clone(tx.Bucket(bucketHistory).Get(historyKey(lasting, 7)))
		value[0] ^= 1
		value[len(value)-1] ^= 1
		return tx.Bucket(bucketHistory).Put(historyKey(lasting, 7), value)
	}
	noBlock := func(tx *bolt.Tx) error { return tx.Bucket(bucketBlocks).DeleteBucket(blockKey(1)) }

	for name, c := range map[string]struct {
		harms []harm
		left  string // without an honest source
	}{
		"a record":              {[]harm{record(2501)}, "record 2501 of the audit log"},
		"a record and its hash": {[]harm{record(2501), node(2501)}, "record 2501 of the audit log"},
		"a current record":      {[]harm{record(3007)}, "service/lasting-3007"},
		"a block":               {[]harm{flipBlock(1)}, "records 1025 to 2048 of the audit log"},
		"a block and a copy":    {[]harm{flipBlock(1), record(2007)}, "service/lasting-2007"},
		"a block and history":   {[]harm{flipBlock(0), createdLater}, "service/lasting-7"},
		"a missing block":       {[]harm{noBlock}, "records 1025 to"},
		"an unpacked copy":      {[]harm{record(7)}, ""},
		"hashes":                {[]harm{node(7), node(1024), node(2048), node(2501), node(agedRecords)}, ""},
		"an object":             {[]harm{flip(bucketObjects, lasting)}, ""},
		"history":               {[]harm{flip(bucketHistory, historyKey(lasting, 7)), ghost}, ""},
		"a request id":          {[]harm{flip(bucketRequests, []byte("request-3290"))}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := openCopy(t, data, c.harms...)
			result := mendWith(t, m, liar)
			left := m.Damage().String()
			if result.Found.Err() == nil || !strings.Contains(left, c.left) || (left == "") != (c.left == "") {
				t.Fatalf("found %q, left %q; want %q", result.Found, left, c.left)
			}

			pack(t, m) // must not make the damage permanent
			must(t, mendWith(t, m, liar, plain.RawRecords).Left.Err())
			wantSame(t, m, plain, 500)
		})
	}
}

func TestMendBesideALostRecord(t *testing.T) {
	data, _ := aged(t)
	lost := flip(bucketRecords, seqKey(2501))
	other := openCopy(t, data, lost)
	m := openCopy(t, data, lost, flip(bucketRecords, seqKey(2502)), flip(bucketTree, seqKey(2560)))

	result := mendWith(t, m, other.RawRecords)
	if left := result.Left.Records.String(); left != "record 2501" {
		t.Errorf("lost: %s; the other copy lacks only 2501", left)
	}
	if result.Found.Index == "" || result.Left.Index != "" {
		t.Errorf("a damaged node of the same span: found %q, left %q", result.Found.Index, result.Left.Index)
	}
}

func TestMendWhileTheLogGrows(t *testing.T) {
	data, plain := aged(t)
	m := openCopy(t, data, flipBlock(0), flip(bucketHistory, historyKey(objectKey("service", "lasting-3007"), 3007)))
	result, err := m.Mend(t.Context(), func() { grow(t, m, m.Position().Seq+150, 0) }, plain.RawRecords)
	must(t, err)
	must(t, result.Left.Err())
	grow(t, plain, m.Position().Seq, 0)
	wantSame(t, m, plain, 500)
}

func TestHoles(t *testing.T) {
	data, plain := aged(t)
	m := openCopy(t, data, flipBlock(0), flip(bucketRecords, seqKey(3251)))
	if _, err := m.Record(6); core.CodeOf(err) != core.CodeCorrupt || len(m.Suspicion()) == 0 {
		t.Fatalf("a read before any check: %v", err)
	}
	mendWith(t, m)
	must(t, m.AcceptDamage(t.Context()))
	shut(t, m)

	// The damaged record leaves the window of request ids, and its neighbours are packed.
	m = openAt(t, m.path, Options{})
	defer shut(t, m)
	grow(t, m, 5300, 0)
	grow(t, plain, 5300, 0)
	pack(t, m)
	verify(t, m)
	if got, want := countKeys(t, m, bucketRequests), countKeys(t, plain, bucketRequests); got != want {
		t.Errorf("%d request ids, want %d", got, want)
	}

	_, err := m.Get(core.KindService, "lasting-7", 7)
	must(t, err)
	_, err = m.List(core.KindService, "", 500)
	if err == nil || !strings.Contains(err.Error(), "hole at records 1 to 1024") {
		t.Errorf("a read in the hole: %v", err)
	}
	if holes := m.Damage().Holes.String(); holes != "records 1 to 1024, 3251" {
		t.Errorf("holes: %s", holes)
	}

	// A hole can still be filled. New damage there is not accepted.
	mendWith(t, m, plain.RawRecords)
	wantSame(t, m, plain, 500)
	must(t, m.file.Update(flipBlock(0)))
	if left := mendWith(t, m).Left; left.Err() == nil {
		t.Errorf("new damage in a former hole: %#v", left)
	}
}

// TestFlippedBitsAreMendedOrRefused flips bits anywhere in a packed file. No answer may change.
func TestFlippedBitsAreMendedOrRefused(t *testing.T) {
	soak.Again(t)
	data, plain := aged(t)
	flips, mended, refused := 200, 0, 0
	if testing.Short() {
		flips = 15
	}

	random, path := rand.New(rand.NewPCG(1, 2)), filepath.Join(t.TempDir(), "state.db")
	for range flips {
		bad, at := bytes.Clone(data), random.IntN(len(data))
		bad[at] ^= 1 << random.IntN(8)
		must(t, os.WriteFile(path, bad, 0o600))
		m, err := Open(path, Options{VerifyBytes: 1, OpenDamaged: true})
		if core.CodeOf(err) == core.CodeCorrupt {
			refused++
			continue
		}
		must(t, err)

		result := mendWith(t, m, plain.RawRecords)
		if result.Left.Err() != nil {
			t.Fatalf("byte %d: %s", at, result.Left)
		}
		if result.Found.Err() != nil {
			mended++
		}
		wantSame(t, m, plain, 300)
		shut(t, m)
	}

	t.Logf("of %d flips, %d were mended and %d refused", flips, mended, refused)
	if mended == 0 {
		t.Error("not one flip was mended")
	}
}
