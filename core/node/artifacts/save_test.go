package artifacts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// fullDisk is a destination that takes nothing.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space") }

func TestSaveFirstWhole(t *testing.T) {
	for _, c := range []struct {
		copies string // of the nodes, in their order
		isFull bool
		want   string // what is saved, the error, and the number of attempts
	}{
		{copies: "whole whole", want: "whole <nil> 1"},
		{copies: "damaged whole", want: "whole <nil> 2"},
		{copies: "damaged none damaged whole whole", want: "whole <nil> 4"},
		{copies: "damaged none", want: " copy 0 is damaged 2"},
		{copies: "none whole", want: " copy 0 is none 1"},
		{copies: "whole whole", isFull: true, want: " no space 1"},
	} {
		var exports []exporter
		for i, content := range strings.Fields(c.copies) {
			exports = append(exports, func(_ context.Context, w io.Writer) error {
				if content != "none" {
					if _, err := io.WriteString(w, content); err != nil || content == "whole" {
						return err
					}
				}
				return fmt.Errorf("copy %d is %s", i, content)
			})
		}

		saved, attempts := "", 0
		err := saveFirstWhole(t.Context(), exports, func(export exporter) error {
			attempts++
			if c.isFull {
				return export(t.Context(), fullDisk{})
			}
			var file bytes.Buffer
			err := export(t.Context(), &file)
			if err == nil {
				saved = file.String()
			}
			return err
		})
		if got := fmt.Sprintf("%s %v %d", saved, err, attempts); got != c.want {
			t.Errorf("%s: got %q, want %q", c.copies, got, c.want)
		}
	}
}
