package logfile

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// Lines of both streams keep their order, even if they are written quickly or one stream has many more.
func TestOrderWithoutPause(t *testing.T) {
	for name, parts := range map[string]func(line string) []string{
		"a write a line":    func(line string) []string { return []string{line + "\n"} },
		"two writes a line": func(line string) []string { return []string{line, "\n"} },
	} {
		k, err := newLogs()
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		if err := k.Add("i", dir, 1<<20); err != nil {
			t.Fatal(err)
		}
		files := map[string]*os.File{}
		for _, stream := range []string{Stdout, Stderr} {
			files[stream], err = os.OpenFile(Path(dir, stream), os.O_WRONLY|os.O_APPEND, 0)
			if err != nil {
				t.Fatal(err)
			}
		}
		var want, got []string
		for n := range 100 {
			stream := Stdout
			if n%2 == 1 || n%7 == 0 || n > 90 {
				stream = Stderr
			}
			line := fmt.Sprint(stream, " ", n)
			want = append(want, line)
			for _, part := range parts(line) {
				if _, err := files[stream].WriteString(part); err != nil {
					t.Fatal(err)
				}
			}
		}
		err = k.Read(t.Context(), "i", sdk.LogOptions{}, func() bool { return true }, func(l sdk.LogLine) error {
			got = append(got, l.Text)
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: lines are %q, %v; want them in order", name, got, err)
		}
		for _, file := range files {
			if err := file.Close(); err != nil {
				t.Error(err)
			}
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	}
}
