package policy

import (
	"errors"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
)

// absentError explains that a condition reads a field of a missing object, such as `previous` of a new service.
type absentError struct{ kind, field string }

func (e *absentError) Error() string {
	return fmt.Sprintf("the %s is null, so %q cannot be read: test it with == null before, or write .?%s.orValue(…)",
		e.kind, e.field, e.field)
}

// absentParts explains when an object is missing, by its type.
var absentParts = map[string]string{
	"service": "a new service has no previous revision", "scale": "a service may have no scale block",
}

// Doubts returns warnings about conditions that are valid, but have no result for a new service, or for one without
// automatic scaling. Such services could not be deployed, which is seldom intended.
func Doubts(s *core.PolicySpec) []Fault {
	var found []Fault
	sample := newServiceInput()
	for _, c := range []struct{ attribute, text string }{{"applies", s.Applies}, {"require", s.Require}} {
		if c.text == "" {
			continue
		}
		compiled, faults := compile(c.text)
		if faults != nil {
			return nil
		}
		applies, err := compiled.holds(sample)
		if absent, is := errors.AsType[*absentError](err); is {
			found = append(found, Fault{Path: []string{c.attribute}, Text: fmt.Sprintf(
				"%s: then this condition has no result, which counts as not kept. Test %s with == null before, or "+
					"write .?%s.orValue(…)",
				absentParts[absent.kind],
				map[string]string{"service": "previous", "scale": "service.scale"}[absent.kind], absent.field)})
		}
		if c.attribute == "applies" && err == nil && !applies {
			break // require is not evaluated for this service
		}
	}
	return found
}

// newServiceInput returns the input for a service that is deployed for the first time.
func newServiceInput() *input {
	q := &Question{
		Now: time.Unix(0, 0), Change: &Change{Verb: "apply"},
		Services: []Service{{Name: "new", Declared: State{Count: 1, Spec: &core.Spec{}}}},
	}
	return newInputs(q)[0]
}
