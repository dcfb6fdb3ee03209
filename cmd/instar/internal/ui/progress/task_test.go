package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// The log of a pipeline says that a migration runs, which may take an hour.
func TestLogNamesARunningTask(t *testing.T) {
	var out strings.Builder
	s := NewScreen(&out, false, nil, table.Style{})
	v := rollout(core.RolloutProvisioning)
	v.Progress.Created, v.Progress.Healthy = 0, 0
	v.Progress.Waiting = "task migrate of revision 2, which runs since 18:51:25 UTC"
	for i := range 6 {
		if err := s.Show([]core.RolloutView{v}, start.Add(time.Duration(i)*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	if want := starting + "shop/2: waiting: " + v.Progress.Waiting + "\n"; out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
