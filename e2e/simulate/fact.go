package simulate

import "slices"

// fact has the allowed values of something that customers see: a version, a secret, or data.
type fact struct {
	now   []string // one of them is the value
	later []string // unfinished work may bring them at any time
	ever  []string // all that were allowed
}

func union(a []string, b ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (f *fact) allowed() []string { return union(f.now, f.later...) }

// is records that the value is one of some, and stays so.
func (f *fact) is(values ...string) { f.now, f.later, f.ever = values, nil, union(f.ever, values...) }

// may records that the value can become one of some.
func (f *fact) may(values ...string) {
	f.later, f.ever = union(f.later, values...), union(f.ever, values...)
}

// see reports whether a value is allowed. Then next is the value.
func (f *fact) see(value, next string) bool {
	if !slices.Contains(f.allowed(), value) {
		return false
	}
	f.now, f.ever = []string{next}, union(f.ever, next)
	return true
}
