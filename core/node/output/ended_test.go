package output

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestArchiveKeepsTheNewestForADay(t *testing.T) {
	a := Archive{Dir: filepath.Join(t.TempDir(), "output")}
	keep := func(service string, n int, age time.Duration) {
		t.Helper()
		id, at := fmt.Sprint(service, "-", n), time.Now().Add(-age)
		if err := a.Keep(core.EndedOutput{Service: service, Instance: id, Lines: []core.LogLine{{Text: id}}}); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(filepath.Join(a.Dir, service, id+".json"), at, at); err != nil {
			t.Fatal(err)
		}
	}
	for n := range keepMost + 2 {
		if a.IsBusy("web") != (n >= keepMost) {
			t.Errorf("with %d instances, IsBusy is %t", n, a.IsBusy("web"))
		}
		keep("web", n, time.Duration(keepMost+2-n)*time.Second)
	}
	keep("old", 0, keepFor+time.Minute)
	for _, tt := range []struct {
		service, instance string
		want              int
	}{{"web", "", keepMost}, {"web", "web-1", 0}, {"web", "web-2", 1}, {"old", "", 0}, {"../output/web", "", 0}} {
		if got := a.read(tt.service, tt.instance); len(got) != tt.want {
			t.Errorf("%+v: %d instances", tt, len(got))
		}
	}
	if err := a.Prune(); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(a.Dir); err != nil || len(left) != 1 || left[0].Name() != "web" {
		t.Errorf("after Prune: %v, %v", left, err)
	}
}
