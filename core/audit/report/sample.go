package report

import (
	"cmp"
	"container/heap"
	"crypto/sha256"
	"slices"

	"github.com/instarhq/instar/core"
)

// MaxRows is the highest number of rows in a table. If there are more, the report has a sample of them.
const MaxRows = 250

// sample selects the rows with the smallest hashes of their id and the root of the checkpoint. The root is not known
// before the records are written, so the selection cannot be influenced. An auditor with the log can compute the same
// sample.
type sample struct {
	topic   *topic
	root    core.Hash
	count   int
	figures []int
	rows    drawn
}

type draw struct {
	lot core.Hash
	row Row
}

// drawn is a heap of the selected rows, with the largest hash on top.
type drawn []draw

func (d *drawn) Len() int           { return len(*d) }
func (d *drawn) Less(i, j int) bool { return slices.Compare((*d)[i].lot[:], (*d)[j].lot[:]) > 0 }
func (d *drawn) Swap(i, j int)      { (*d)[i], (*d)[j] = (*d)[j], (*d)[i] }

// Push implements heap.Interface.
func (d *drawn) Push(x any) { *d = append(*d, x.(draw)) }

// Pop implements heap.Interface.
func (d *drawn) Pop() any {
	last := (*d)[len(*d)-1]
	*d = (*d)[:len(*d)-1]
	return last
}

func (s *sample) add(row Row) {
	s.count++
	for i, f := range s.topic.figures {
		if f.about(row.Values) {
			s.figures[i]++
		}
	}
	lot := core.Hash(sha256.Sum256(append(s.root[:], s.topic.id+"\x00"+row.ID...)))
	heap.Push(&s.rows, draw{lot, row})
	if len(s.rows) > MaxRows {
		heap.Pop(&s.rows)
	}
}

func (s *sample) result() Topic {
	out := Topic{ID: s.topic.id, Count: s.count, Rows: make([]Row, 0, len(s.rows))}
	for i, f := range s.topic.figures {
		out.Figures = append(out.Figures, Figure{Of: f.of, Count: s.figures[i]})
	}
	for _, d := range s.rows {
		out.Rows = append(out.Rows, d.row)
	}
	slices.SortFunc(out.Rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Records[0], b.Records[0]), cmp.Compare(a.ID, b.ID))
	})
	return out
}
