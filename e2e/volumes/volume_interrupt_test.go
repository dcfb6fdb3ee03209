package volumes

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// A service with a volume stops before the machine of its node is updated, and its clients wait until it is back. A
// drain by hand does the same with -interrupt.
func TestInterruptStopsWhatCannotMove(t *testing.T) {
	soak.Only(t)
	m := harness.NewMaintained(t)
	listen, err := node.FreeAddress()
	harness.FailOn(t, err)
	more := fmt.Sprintf("constraint {\n attribute = \"node.name\"\n value = \"n2\"\n}\nroute \"db\" {\n listen = %q\n"+
		" target = \"edge1\"\n}", listen)
	m.Must(t, "apply", "-yes", harness.Diary{Name: "db", Volume: "data", Word: "one", More: more}.Write(t, m.Dir))

	m.File(t, "n2.wait", true)
	m.Must(t, "patch", "run", "-yes", "-nodes", "n2", "-interrupt", "-detach")
	m.Await(t, "the command runs on n2", func() bool { return m.Exists("n2.runs") })
	if left, err := m.Nodes[1].API.Drain(m.Ctx, "n2"); err != nil || len(left.Left) > 0 {
		m.File(t, "n2.wait", false)
		t.Fatalf("n2 has instances while its machine is updated: %+v, %v", left.Left, err)
	}
	if out := m.Must(t, "status"); !strings.Contains(out, "service db is stopped: its data is on node n2") {
		t.Errorf("the status does not name the stopped service:\n%s", out)
	}
	answer := make(chan string, 1)
	go func() { answer <- bodyOrError("http://" + listen) }()
	m.Await(t, "the request waits", func() bool {
		route, _ := m.Nodes[0].API.Route(m.Ctx, "db") // an error is no match
		return len(answer) > 0 ||
			slices.ContainsFunc(route.Statuses, func(s core.RouteStatus) bool { return !s.Waiting.IsZero() })
	})
	m.File(t, "n2.wait", false)
	if got := <-answer; !strings.Contains(got, "from db-") {
		t.Errorf("the client has not waited for the service: %s", got)
	}
	m.Await(t, "n2 takes instances again", func() bool {
		left, err := m.Nodes[0].API.Drain(m.Ctx, "n2")
		return err == nil && left.Drain == nil
	})

	if out := m.Must(t, "node", "drain", "n2"); !strings.Contains(out, "); -interrupt stops it") ||
		!strings.Contains(out, "its volume db/data is there and cannot move (no other node can run service db") {
		t.Errorf("the drain does not say what stays:\n%s", out)
	}
	if out := m.Must(t, "node", "drain", "n2", "-interrupt", "-wait"); !strings.Contains(out, "keeps volume db/data") {
		t.Errorf("the drain has not ended:\n%s", out)
	}
}

// An update that breaks the service of the first machine reaches no other one until that service is repaired.
func TestPatchWaitsForInterruptedServices(t *testing.T) {
	soak.Only(t)
	m := harness.NewMaintained(t)
	var declared []string
	for _, name := range []string{"n2", "n3"} {
		diary := harness.Diary{Name: "db-" + name, Volume: "data", Word: "one", More: harness.OnNode(name)}
		declared = append(declared, diary.Write(t, m.Dir))
		m.File(t, name+".wait", true)
	}
	m.Must(t, append([]string{"apply", "-yes"}, declared...)...)

	request := core.PatchRequest{Nodes: []string{"n2", "n3"}, Run: true, Interrupt: true}
	p, err := m.Nodes[0].API.StartPatch(m.Ctx, client.Write{}, request)
	harness.FailOn(t, err)
	m.Await(t, "a command runs", func() bool { return m.Exists("n2.runs") || m.Exists("n3.runs") })
	first, second := m.Nodes[1], "n3"
	if m.Exists("n3.runs") {
		first, second = m.Nodes[2], "n2"
	}
	harness.ScriptIn(t, first.DataDir(), "cd volumes/db-*/data/1; rm log; mkdir log")
	m.File(t, "n2.wait", false)
	m.File(t, "n3.wait", false)

	m.Await(t, "the service fails to start", func() bool { return strings.Contains(m.Must(t, "status"), "exited with") })
	if out := m.Must(t, "patch", "show", p.ID); m.Exists(second+".runs") || !strings.Contains(out, "serve again: db-") {
		t.Fatalf("the patch has not waited:\n%s", out)
	}

	harness.ScriptIn(t, first.DataDir(), "rmdir volumes/db-*/data/1/log")
	m.Await(t, "the command runs on "+second, func() bool { return m.Exists(second + ".runs") })
}

func bodyOrError(url string) string {
	resp, err := (&http.Client{Timeout: 2 * harness.Patience}).Get(url)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }() // only read
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.Status, " ", string(body), err)
}
