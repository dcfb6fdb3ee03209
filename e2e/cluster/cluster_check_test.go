package cluster

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Each test reads what cluster check says about a node, cuts its power, and compares that with what happens.
func TestClusterCheckPredictsLosses(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"instances":           predictsInstances,
		"failover and quorum": predictsFailover,
		"manual failover":     predictsWaiting,
	})
}

// findings returns the lines of the check about a node.
func findings(r *harness.Replicated, i int) (text string) {
	check, err := r.Nodes[r.At].API.ClusterCheck(r.Ctx)
	harness.FailOn(r.T, err)
	for _, risk := range check.Risks {
		if risk.Severity != core.SeverityNotice && risk.Hint == "" {
			r.T.Errorf("no remedy for: %s", risk.Message)
		}
		if risk.Node == r.Names[i] {
			text += fmt.Sprintf("%s %s\n", risk.Severity, risk.Message)
		}
	}
	return text
}

// predicts waits until the check has exactly these lines about a node, by their beginnings, and returns them.
func predicts(r *harness.Replicated, i int, want ...string) (text string) {
	r.T.Helper()
	waittest.For(r.T, "the findings "+strings.Join(want, "; "), func() error {
		text = findings(r, i)
		if !slices.EqualFunc(slices.Collect(strings.Lines(text)), want, strings.HasPrefix) {
			return fmt.Errorf("%s has:\n%s", r.Names[i], text)
		}
		return nil
	})
	return text
}

// predictsLoss returns the time until which the check promises all data.
func predictsLoss(r *harness.Replicated, i int, want string) time.Time {
	r.T.Helper()
	predicts(r, i, want)
	asked := time.Now()
	age, err := time.ParseDuration(regexp.MustCompile(`up to (\S+)`).FindStringSubmatch(predicts(r, i, want))[1])
	harness.FailOn(r.T, err)
	r.T.Logf("the check predicts a loss of %s", age)
	return asked.Add(-age)
}

// answersOf reports whether a write through a route of the node with the commands succeeds.
func answersOf(r *harness.Replicated, port int) bool {
	c := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: r.Dial, DisableKeepAlives: true}}
	response, err := c.Post(fmt.Sprintf("http://%s:%d", r.Hosts.Address(r.At+1), port), "", strings.NewReader("line"))
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

func expectAnswers(r *harness.Replicated, when string, want map[int]bool) {
	r.T.Helper()
	for port, answers := range want {
		if answers {
			waittest.Until(r.T, fmt.Sprintf("port %d answers %s", port, when), func() bool { return answersOf(r, port) })
		} else if answersOf(r, port) {
			r.T.Errorf("port %d answers %s", port, when)
		}
	}
}

func predictsInstances(r *harness.Replicated) {
	const data, lone, once, pinned, wide = 8080, 8081, 8082, 8083, 8084
	stateless := func(name string, port int, more string) string {
		text := strings.Replace(r.Ledger(name, port, "", more), "data/"+name, "lines", 1)
		return regexp.MustCompile(`volume "data" \{[^}]*\}|hold = "3m"`).ReplaceAllString(text, "")
	}
	r.Must("apply", "-yes", r.File(stateless("wide", wide, "count = 3")))
	for i := range r.Nodes {
		predicts(r, i, "notice the other nodes can take over")
	}
	r.Must("cluster", "check")
	r.Says("fails because of 1 finding", "cluster", "check", "-strict") // there is no backup

	// New instances come to n3 while the other nodes are drained.
	r.Must("node", "drain", "n1", "-wait")
	r.Must("node", "drain", "n2", "-wait")
	r.Must("apply", "-yes", r.File(r.Ledger("data", data, "", "")+stateless("lone", lone, "")+
		stateless("once", once, `instances = "single"`)+
		stateless("pinned", pinned, "constraint {\nattribute = \"node.name\"\nvalue = \"n3\"\n}")))
	r.Must("node", "drain", "n1", "-undo")
	r.Must("node", "drain", "n2", "-undo")
	r.Must("service", "scale", "wide", "5", "-wait")
	predicts(r, 2, "critical service data would be down until the node returns",
		"warning service lone would be down until it has started", "warning service once must run once",
		"warning service pinned would be down", "critical an instance of service pinned would not be replaced")
	if out, err := r.Nodes[0].CLI(r.Ctx, "cluster", "check"); err == nil {
		r.T.Errorf("the check succeeds:\n%s", out)
	}
	expectAnswers(r, "at first", map[int]bool{data: true, lone: true, once: true, pinned: true, wide: true})

	r.Vanish(2)
	expectAnswers(r, "after the loss", map[int]bool{lone: false})
	expectAnswers(r, "in the end", map[int]bool{wide: true, lone: true})
	expectAnswers(r, "in the end", map[int]bool{data: false, once: false, pinned: false})
	r.Must("cluster", "remove", "n3")
	expectAnswers(r, "after the remedy", map[int]bool{once: true})
	expectAnswers(r, "after the remedy", map[int]bool{data: false, pinned: false})
}

func predictsFailover(r *harness.Replicated) {
	r.Deploy(harness.AutomaticFailover)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	r.At = holder
	kept := predictsLoss(r, home, "notice service db would fail over")
	r.Vanish(home)
	r.AwaitMoveFrom(home)
	r.T.Logf("%d writes are lost", len(c.Judge(kept)))

	third := 3 - home - holder
	predicts(r, third, "critical the cluster would have no quorum", "critical service db would be stopped")
	r.Vanish(third)
	waittest.Until(r.T, "the service is stopped", func() bool { return r.Process(holder) == 0 })
	r.Says("the cluster has no leader", "cluster", "check")
}

func predictsWaiting(r *harness.Replicated) {
	r.Deploy("copies = 2")
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	r.At = holder
	kept := predictsLoss(r, home, "warning service db would wait for a person")
	r.Vanish(home)
	r.Says("down", "node", "list")
	expectAnswers(r, "without a person", map[int]bool{8080: false})
	r.Must("volume", "failover", "db", "-yes")
	r.T.Logf("%d writes are lost", len(c.Judge(kept)))
}
