package access

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// staff are the users of a cluster with three nodes.
type staff struct {
	*testing.T
	nodes  []*node.Node
	dir    string
	tokens map[string]string // by principal; the user at the socket has none
}

func newStaff(t *testing.T) (*staff, context.Context) {
	m, ctx := harness.Neighbours(t)
	s := &staff{T: t, nodes: m.Nodes, dir: t.TempDir(), tokens: map[string]string{}}
	for _, name := range []string{"ci", "ci-2", "ops"} {
		token, err := m.Nodes[0].API.CreateToken(ctx, client.Write{}, client.NewToken{Name: name, Role: core.AccessAdmin})
		harness.FailOn(t, err)
		s.tokens["token:"+name] = token.Text
	}
	return s, ctx
}

func (s *staff) run(who string, through int, args ...string) (out, note string) {
	s.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(s.Context(), s.nodes[through].Binary("instar"), args...)
	cmd.Env = s.nodes[through].EnvironmentWith(s.tokens[who])
	cmd.Dir, cmd.Stdin, cmd.Stderr = s.dir, strings.NewReader(time.Now().String()), &stderr

	stdout, err := cmd.Output()
	if err != nil {
		s.Fatalf("instar %v: %v\n%s%s", args, err, stdout, &stderr)
	}
	return string(stdout), stderr.String()
}

// deed is a change or a download, as the test has noted it.
type deed struct {
	who, verb, object string
	began             time.Time
}

func (s *staff) act(random *rand.Rand, who string, i int) deed {
	name, secret := fmt.Sprint("c", i), []string{"key", "key-2"}[random.IntN(2)]
	choice := [][]string{
		{"secret.set", "secret/" + secret, "secret", "set", secret, "-service", "web"},
		{"checkpoint.create", "checkpoint/" + name, "checkpoint", "create", name},
		{"download.export", "download/newest", "audit", "export", name},
		{"download.snapshot", "download/newest", "snapshot", "save", name},
	}[random.IntN(4)]

	d := deed{who, choice[0], choice[1], time.Now()}
	s.run(who, random.IntN(3), choice[2:]...)
	return d
}

func TestAuditListMissesNothing(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s, ctx := newStaff(t)
	me, err := s.nodes[0].API.Whoami(ctx)
	harness.FailOn(t, err)
	users := []string{"token:ci", "token:ci-2", "token:ops", me.Principal}

	random := rand.New(rand.NewPCG(1, 2))
	var deeds []deed
	for i := range 70 {
		deeds = append(deeds, s.act(random, users[random.IntN(len(users))], i))
	}

	stamp := func(i int) string { return deeds[i].began.Format(time.RFC3339Nano) }
	filters := map[string]func(int, deed) bool{
		"-n 70":               func(int, deed) bool { return true },
		"-since " + stamp(30): func(i int, _ deed) bool { return i >= 30 },
		"-until " + stamp(30): func(i int, _ deed) bool { return i < 30 },
		"-principal token:ci -verb secret -until " + stamp(60): func(i int, d deed) bool {
			return d.who == "token:ci" && d.verb == "secret.set" && i < 60
		},
	}
	for _, who := range users {
		filters["-principal "+who] = func(_ int, d deed) bool { return d.who == who }
	}
	for _, verb := range []string{"secret", "checkpoint.create", "download", "download.export"} {
		filters["-verb "+verb] = func(_ int, d deed) bool { return strings.HasPrefix(d.verb, verb) }
	}
	for _, object := range []string{"secret/key", "secret", "checkpoint", "download"} {
		filters["-object "+object] = func(_ int, d deed) bool { return strings.HasPrefix(d.object+"/", object+"/") }
	}

	list := []string{"audit", "list", "-o", "json", "-people", "-since", stamp(0)}
	for flags, matches := range filters {
		var want []string
		for i, d := range slices.Backward(deeds) {
			if matches(i, d) {
				want = append(want, d.who+" "+d.verb)
			}
		}

		out, note := s.run("", len(flags)%3, slices.Concat(list, []string{"-n", "0"}, strings.Fields(flags))...)
		if got := authorsAndVerbs(t, out); !slices.Equal(got, want) || note != "" || want == nil {
			t.Errorf("%s: %s\ngot  %q\nwant %q", flags, note, got, want)
		}
	}

	out, note := s.run("", 0, list...)
	if len(authorsAndVerbs(t, out)) != 50 || !strings.Contains(note, "there are older ones; -n 0 lists all") {
		t.Errorf("a list that is cut says: %q", note)
	}
}

func TestAuditListHasAllThatPeopleDidToAService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	began := time.Now().Format(time.RFC3339Nano)
	c.Must("service", "restart", "shop")
	c.Must("checkpoint", "create", "other")

	list := c.Must("audit", "list", "-o", "json", "-people", "-object", "service/shop", "-since", began)
	if got := authorsAndVerbs(t, list); len(got) != 1 || !strings.Contains(got[0], "restart") {
		t.Errorf("got %q", got)
	}
}

func authorsAndVerbs(t *testing.T, list string) (all []string) {
	var records []core.Record
	harness.FailOn(t, json.Unmarshal([]byte(list), &records))
	for _, r := range records {
		who, _, _ := strings.Cut(r.Txn.Meta.Principal, "@")
		all = append(all, who+" "+r.Txn.Meta.Verb)
	}
	return all
}

func TestDownloadsLeaveRecords(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	repository, password := harness.ResticPlace(t)
	s, _ := newStaff(t)
	harness.Diary{Name: "db", Volume: "data", Word: "customer"}.Write(t, s.dir)
	s.run("", 0, "apply", "-yes", "db.hcl")
	s.run("", 0, "backup", "init", repository, "-password-file", password)
	s.run("", 0, "backup", "create")

	want := func(where, text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("%s lacks %q:\n%.4000s", where, part, text)
			}
		}
	}
	read := func(name string) string {
		content, err := os.ReadFile(filepath.Join(s.dir, name))
		harness.FailOn(t, err)
		return string(content)
	}

	const file = "volumes/db/data/log"
	s.run("token:ci", 1, "backup", "files", file, "-to", "first")
	s.run("token:ops", 2, "snapshot", "save", "-to", s.dir)
	s.run("token:ops", 0, "debug")
	s.run("token:ops", 0, "report", "create", "-framework", "soc2", "-from", "1h", "-out", "report.html")
	s.run("", 0, "report", "verify", "report.html")

	out, _ := s.run("", 0, "audit", "list", "-verb", "download")
	t.Log(out)
	want("the list", out, "token:ci", file+" of backup", "a snapshot file with", "diagnostics", "soc2 report")
	_, table, _ := strings.Cut(read("report.html"), `id="downloads"`)
	table, _, _ = strings.Cut(table, "</table>")
	want("the report", table, "token:ci", file+" of backup", s.dir, "diagnostics")

	harness.FailOn(t, s.nodes[0].Kill())
	harness.FailOn(t, s.nodes[1].Kill())
	s.run("token:ci-2", 2, "backup", "files", file, "-to", "second")
	s.run("token:ci-2", 2, "snapshot", "save", "last.instar")
	want("the file", read("second"), "customer")
	want("the node's log", s.nodes[2].Log(5000), "without a record in the audit log", "token:ci-2", file+" of backup")
}
