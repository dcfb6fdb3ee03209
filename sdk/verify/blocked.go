package verify

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/instarhq/instar/sdk/sdktest"
)

// faults are the errors that checks have found, in order. One fault of a driver, such as a Fetch that fails, can make
// many checks fail.
type faults []fault

// fault is the text of an error without ids and numbers, and the check that found it first.
type fault struct{ text, check string }

var changing = regexp.MustCompile(`[0-9a-f]{8,}|[0-9]+`)

// finder returns the check that found an error first, or an empty text if the error is new. An error may begin with a
// description of the step that failed.
func (f *faults) finder(text string) string {
	for _, known := range *f {
		if strings.HasSuffix(text, known.text) {
			return known.check
		}
	}
	return ""
}

// sift changes the result of a failed check to skipped, if earlier checks have found all of its errors already.
func (f *faults) sift(r sdktest.Result) sdktest.Result {
	if r.Status != sdktest.Failed {
		return r
	}
	blocker, found := "", faults{}
	for _, text := range r.Errors {
		text = changing.ReplaceAllString(text, "#")
		first := f.finder(text)
		if first == "" {
			found = append(found, fault{text, r.Name})
		}
		blocker = cmp.Or(blocker, first)
	}
	*f = append(*f, found...)
	if len(found) == 0 && blocker != "" {
		r.Status, r.Detail, r.Errors, r.Fields = sdktest.Skipped, "blocked by "+blocker, nil, nil
	}
	return r
}
