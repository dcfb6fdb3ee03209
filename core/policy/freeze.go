package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/scale"
)

// frozenVerbs are the changes that a freeze refuses by default.
var frozenVerbs = []string{"apply", "return"}

func prepareFreeze(r *core.PolicyRule) (check, error) {
	if len(r.Windows) == 0 {
		return nil, badOption(`it says no time: add window "weekend" { … }`)
	}
	windows := make([]scale.Window, len(r.Windows))
	for i, w := range r.Windows {
		var err error
		windows[i], err = scale.ParseWindow(w.From, w.To, w.Zone)
		if err != nil {
			path := []string{"window", w.Name}
			if e, is := errors.AsType[*scale.TimeError](err); is {
				path = append(path, e.Field)
			}
			return nil, badOption(err.Error(), path...)
		}
	}
	verbs := r.Verbs
	if len(verbs) == 0 {
		verbs = frozenVerbs
	}
	for _, verb := range verbs {
		if !slices.Contains(Verbs, verb) {
			return nil, badOption(fmt.Sprintf("%q is not a valid change: use one of %s",
				verb, strings.Join(Verbs, ", ")), "verbs")
		}
	}
	return func(i *input) string {
		if i.Change == nil || !slices.Contains(verbs, i.Change.Verb) {
			return ""
		}
		for n, w := range windows {
			if is, until := w.Active(i.Now); is {
				return fmt.Sprintf("no changes are made during %q, which ends %s",
					r.Windows[n].Name, until.Format("Mon 2006-01-02 15:04 MST"))
			}
		}
		return ""
	}, nil
}
