package tally

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

// latest has the last answers of a revision, by reading, oldest first.
type latest struct{ readings []core.Answers }

// plenty is the number of answers that is kept at least. It shows a rise of errors by a few percent.
const plenty = 500

func (l *latest) add(reading core.Answers) {
	l.readings = append(l.readings, reading)

	kept := uint64(0)
	for i := len(l.readings) - 1; i > 0; i-- {
		kept += l.readings[i].Total()
		if kept >= plenty {
			l.readings = l.readings[i:]
			return
		}
	}
}

// sum returns the answers that describe the revision now. If it has begun to fail, or has recovered, those from before
// would hide that. So the sum ends at the first reading that contradicts the newer ones. l may be nil.
func (l *latest) sum() (sum core.Answers) {
	if l == nil {
		return sum
	}

	for i := len(l.readings) - 1; i >= 0; i-- {
		more := sum.Plus(l.readings[i])
		if isTelling(sum) && answers.IsFailing(more) != answers.IsFailing(sum) {
			break
		}
		sum = more
	}
	return sum
}

// isTelling reports whether answers are too many to be chance. A few errors in a row are.
func isTelling(a core.Answers) bool { return a.Requests >= answers.Enough || a.Errors+a.Abandoned > 3 }
