package fsm

import (
	"encoding/json"
	"fmt"
	"sort"
	"strconv"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/sdk/kit/english"
)

// Range is the records from First to Last.
type Range struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Ranges are sorted, and do not overlap.
type Ranges []Range

// mostNamed is the number of ranges or objects that a message names.
const mostNamed = 5

// String returns "record 6", or a list such as "records 6, 1025 to 2048". It is empty without ranges.
func (r Ranges) String() string {
	var parts []string
	for _, one := range r {
		if one.First == one.Last {
			parts = append(parts, strconv.FormatUint(one.First, 10))
		} else {
			parts = append(parts, fmt.Sprintf("%d to %d", one.First, one.Last))
		}
	}

	switch {
	case len(r) == 0:
		return ""
	case r[0].First == r[len(r)-1].Last:
		return "record " + parts[0]
	}
	return "records " + english.Some(parts, mostNamed)
}

// add appends a later range.
func (r Ranges) add(next Range) Ranges {
	if last := len(r) - 1; last >= 0 && r[last].Last+1 == next.First {
		r[last].Last = next.Last
		return r
	}
	return append(r, next)
}

func (r Ranges) has(seq uint64) bool {
	i := sort.Search(len(r), func(i int) bool { return r[i].Last >= seq })
	return i < len(r) && r[i].First <= seq
}

// Damage is the result of a check. It is zero for an intact file.
type Damage struct {
	Records Ranges   // cannot be read
	Holes   Ranges   // cannot be read, and an operator has accepted that
	Objects []string // current objects that cannot be read, as kind/id
	Index   string   // the first wrong entry of an index; Mend computes indexes again
	Broken  string   // why the file cannot be checked or repaired
}

// String describes the damage. It is empty if there is none, or only accepted holes.
func (d Damage) String() string {
	switch {
	case d.Broken != "":
		return d.Broken
	case len(d.Objects) > 0 && len(d.Records) > 0:
		return fmt.Sprintf("%s cannot be read, nor the current version of %s", d.Records, english.Some(d.Objects, mostNamed))
	case len(d.Objects) > 0:
		return "the current version of " + english.Some(d.Objects, mostNamed) + " cannot be read"
	case len(d.Records) > 0:
		return d.Records.String() + " of the audit log cannot be read"
	}
	return d.Index
}

// Err returns String as an error with CodeCorrupt; nil if that is empty.
func (d Damage) Err() error {
	if text := d.String(); text != "" {
		return damaged("%s", text)
	}
	return nil
}

// IsUsable reports whether all current objects can be read.
func (d Damage) IsUsable() bool { return d.Broken == "" && len(d.Objects) == 0 }

// Lost returns all records that cannot be read, accepted or not.
func (d Damage) Lost() Ranges {
	all := append(append(Ranges{}, d.Records...), d.Holes...)
	sort.Slice(all, func(i, j int) bool { return all[i].First < all[j].First })
	return all
}

// readHoles returns the accepted holes. If that list is damaged itself, they count as new damage.
func readHoles(tx *bolt.Tx) (holes Ranges) {
	data, ok := unseal(tx.Bucket(bucketState).Get(keyHoles))
	if !ok || json.Unmarshal(data, &holes) != nil {
		return nil
	}
	return holes
}

// writeHoles replaces the accepted holes. Their bytes and hashes stay, so they can still be repaired.
func writeHoles(tx *bolt.Tx, holes Ranges) error {
	data, err := json.Marshal(holes)
	if err != nil {
		return err
	}
	if err := raiseFormat(tx); err != nil {
		return err
	}
	return tx.Bucket(bucketState).Put(keyHoles, seal(data))
}

// unreadable returns the error for a read of damaged records.
func (v *view) unreadable(r Range) error {
	if readHoles(v.tx).has(r.First) {
		return damaged("the audit log has a hole at %s", Ranges{r}).
			WithHint("an operator has accepted this loss. An older snapshot file can fill it: instar snapshot repair FILE")
	}

	signal(v.suspicion)
	return damaged("%s of the audit log cannot be read", Ranges{r}).
		WithHint("the node tries to repair this from another one. If it cannot, instar status says what to do")
}
