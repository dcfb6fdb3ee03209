package plane

import "slices"

// maxLogged is the number of changes that a changeLog keeps at least. A reader that is further behind gets everything.
const maxLogged = 2048

// changeLog has the ids of the endpoints that have changed last. The zero value is empty.
type changeLog struct {
	dropped int
	ids     []string
}

func (l *changeLog) add(id string) {
	if len(l.ids) == 2*maxLogged {
		l.dropped, l.ids = l.dropped+maxLogged, slices.Delete(l.ids, 0, maxLogged)
	}
	l.ids = append(l.ids, id)
}

// end returns the position after the last change.
func (l *changeLog) end() int { return l.dropped + len(l.ids) }

// since returns the sorted ids of the changes after a position; false if they are not known.
func (l *changeLog) since(position int) ([]string, bool) {
	if position < l.dropped || position > l.end() {
		return nil, false
	}
	return slices.Compact(slices.Sorted(slices.Values(l.ids[position-l.dropped:]))), true
}
