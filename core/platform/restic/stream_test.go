package restic

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestBrokenStreamIsNotSaved(t *testing.T) {
	soak.Only(t)
	need.Program(t, "restic")
	r := &Repository{Access: Access{Address: t.TempDir(), Password: "first"}}
	must(t, r.Init(t.Context()))
	for want, failure := range []error{errors.New("cut off"), nil} {
		_, err := r.Backup(t.Context(), Source{
			Paths: []string{"file"}, Host: "n1", Tags: []string{"stream"},
			Stream: func(_ context.Context, w io.Writer) error {
				_, err := w.Write(make([]byte, 1<<20))
				return errors.Join(err, failure)
			},
		})
		saved, listErr := r.Snapshots(t.Context(), "stream")
		must(t, listErr)
		if !errors.Is(err, failure) || len(saved) != want {
			t.Errorf("a stream that ends with %v: %v, and %d snapshots", failure, err, len(saved))
		}
	}
}
