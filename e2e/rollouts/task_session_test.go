package rollouts

import (
	"io"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/soak"
)

// instar run opens a terminal in a new instance: the command gets the input and the size of the terminal, and the
// client its exit code. The audit log has no input, and the instance stops with the session.
func TestSessionWithAFreshInstance(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	j := newJobs(t)
	j.Must(j.apply("1")...)
	if code, out := j.Instar("run", "jobs", "--", "/bin/sh", "-c", "echo version $VERSION; exit 7"); code != 7 ||
		!strings.Contains(out, "version 1\n") {
		t.Errorf("exit code %d, want 7:\n%s", code, out)
	}

	api := j.Node.API
	run, err := api.OpenSession(t.Context(), client.Write{Reason: "a look"}, "jobs", []string{
		"/bin/sh", "-c", "read -r word; stty size; echo got $word $PAGER; exit 3",
	})
	if err != nil {
		t.Fatal(err)
	}
	shown, err := api.SessionOutput(t.Context(), &run, core.TerminalInput{Rows: 33, Columns: 101})
	if err != nil {
		t.Fatal(err)
	}
	if err := api.SessionInput(t.Context(), &run, core.TerminalInput{Data: []byte("hush-hush\n")}); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(shown)
	if err != nil || !strings.Contains(string(text), "33 101\r\ngot hush-hush cat\r\n") {
		t.Errorf("it shows %q, %v", text, err)
	}
	j.Await("the session is over", func() bool {
		run, err = api.TaskRun(t.Context(), "jobs", core.SessionTask, run.Run)
		return err == nil && run.State.Over()
	})
	if code := run.Result().Code; code == nil || *code != 3 || run.By == "" {
		t.Errorf("recorded is %+v", run)
	}

	stubborn, err := api.OpenSession(t.Context(), client.Write{}, "jobs", []string{"/bin/sleep", "3600"})
	if err != nil {
		t.Fatal(err)
	}
	shown, err = api.SessionOutput(t.Context(), &stubborn, core.TerminalInput{})
	if err != nil {
		t.Fatal(err)
	}
	if err := shown.Close(); err != nil {
		t.Fatal(err)
	}
	j.Await("the command ends with its session", func() bool {
		stubborn, err = api.TaskRun(t.Context(), "jobs", core.SessionTask, stubborn.Run)
		return err == nil && stubborn.State.Over()
	})
	for _, record := range j.Records() {
		for i := range record.Txn.Ops {
			if strings.Contains(string(record.Txn.Ops[i].Value), "hush-hush") {
				t.Errorf("record %d has the input", record.Seq)
			}
		}
	}
}
