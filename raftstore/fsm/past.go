package fsm

import (
	"strings"
)

// Packing thins bucket history, so it is exact only at the end of a packed span. For a record inside of one, a read
// takes the state before the span, and applies the block's records.

// isInsideBlock reports whether bucket history may lack versions as of a record.
func (v *view) isInsideBlock(at uint64) bool {
	if at%spanRecords == 0 {
		return false
	}
	_, isPacked := storedBlock(v.tx, spanOf(at))
	return isPacked
}

// fileVersion returns the version of an object as of a record, according to the file.
func (v *view) fileVersion(key []byte, at uint64) (pointer, error) {
	history := v.tx.Bucket(bucketHistory).Cursor()
	if !v.isInsideBlock(at) {
		return version(history, key, at)
	}

	// A version that lasts until the end of the span needs no block. So a damaged one hides no current object.
	last, err := version(history, key, rangeOf(spanOf(at)).Last)
	if err != nil {
		return pointer{}, err
	}
	if last.length > 0 && last.seq <= at {
		return last, nil
	}

	e, err := v.effectsAround(at)
	if err != nil {
		return pointer{}, err
	}
	return v.replayObject(e, key, at)
}

// collectFromBlock adds the objects that the block around a record changes to found, by id and as of that record.
func (v *view) collectFromBlock(kind, prefix string, at uint64, found map[string]pointer) error {
	e, err := v.effectsAround(at)
	if err != nil {
		return err
	}

	first := string(objectKey(kind, prefix))
	for key := range e.objects {
		if !strings.HasPrefix(key, first) {
			continue
		}
		found[key[len(kind)+1:]], err = v.replayObject(e, []byte(key), at)
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *view) effectsAround(at uint64) (*effects, error) {
	b, err := v.block(at)
	if err != nil {
		return nil, err
	}
	return b.effects()
}

func (v *view) replayObject(e *effects, key []byte, at uint64) (pointer, error) {
	p, err := version(v.tx.Bucket(bucketHistory).Cursor(), key, spanOf(at)*spanRecords)
	changes := e.objects[string(key)]
	if err != nil || changes == nil {
		return p, err
	}

	for _, c := range *changes {
		if c.seq <= at {
			p = c.applyTo(p)
		}
	}
	return p, nil
}
