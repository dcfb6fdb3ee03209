package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Each test reads what cluster check says about a node, cuts its power, and compares that with what happens.
func TestClusterCheckPredictsLosses(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sideBySide(t, map[string]func(*replicated){
		"instances":           predictsInstances,
		"failover and quorum": predictsFailover,
		"manual failover":     predictsWaiting,
	})
}

// findings returns the lines of the check about a node.
func (r *replicated) findings(i int) (text string) {
	check, err := r.Nodes[r.at].API.ClusterCheck(r.ctx)
	failOn(r.t, err)
	for _, risk := range check.Risks {
		if risk.Severity != core.SeverityNotice && risk.Hint == "" {
			r.t.Errorf("no remedy for: %s", risk.Message)
		}
		if risk.Node == r.Names[i] {
			text += fmt.Sprintf("%s %s\n", risk.Severity, risk.Message)
		}
	}
	return text
}

// predicts waits until the check has exactly these lines about a node, by their beginnings, and returns them.
func (r *replicated) predicts(i int, want ...string) (text string) {
	r.t.Helper()
	waittest.For(r.t, "the findings "+strings.Join(want, "; "), func() error {
		text = r.findings(i)
		if !slices.EqualFunc(slices.Collect(strings.Lines(text)), want, strings.HasPrefix) {
			return fmt.Errorf("%s has:\n%s", r.Names[i], text)
		}
		return nil
	})
	return text
}

// predictsLoss returns the time until which the check promises all data.
func (r *replicated) predictsLoss(i int, want string) time.Time {
	r.t.Helper()
	r.predicts(i, want)
	asked := time.Now()
	age, err := time.ParseDuration(regexp.MustCompile(`up to (\S+)`).FindStringSubmatch(r.predicts(i, want))[1])
	failOn(r.t, err)
	r.t.Logf("the check predicts a loss of %s", age)
	return asked.Add(-age)
}

// answers reports whether a write through a route of the node with the commands succeeds.
func (r *replicated) answers(port int) bool {
	c := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: r.dial, DisableKeepAlives: true}}
	response, err := c.Post(fmt.Sprintf("http://%s:%d", r.hosts.Address(r.at+1), port), "", strings.NewReader("line"))
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

func (r *replicated) expectAnswers(when string, want map[int]bool) {
	r.t.Helper()
	for port, answers := range want {
		if answers {
			waittest.Until(r.t, fmt.Sprintf("port %d answers %s", port, when), func() bool { return r.answers(port) })
		} else if r.answers(port) {
			r.t.Errorf("port %d answers %s", port, when)
		}
	}
}

func predictsInstances(r *replicated) {
	const data, lone, once, pinned, wide = 8080, 8081, 8082, 8083, 8084
	stateless := func(name string, port int, more string) string {
		text := strings.Replace(r.ledger(name, port, "", more), "data/"+name, "lines", 1)
		return regexp.MustCompile(`volume "data" \{[^}]*\}|hold = "3m"`).ReplaceAllString(text, "")
	}
	r.must("apply", "-yes", r.file(stateless("wide", wide, "count = 3")))
	for i := range r.Nodes {
		r.predicts(i, "notice the other nodes can take over")
	}
	r.must("cluster", "check")
	r.says("fails because of 1 finding", "cluster", "check", "-strict") // there is no backup

	// New instances come to n3 while the other nodes are drained.
	r.must("node", "drain", "n1", "-wait")
	r.must("node", "drain", "n2", "-wait")
	r.must("apply", "-yes", r.file(r.ledger("data", data, "", "")+stateless("lone", lone, "")+
		stateless("once", once, `instances = "single"`)+
		stateless("pinned", pinned, "constraint {\nattribute = \"node.name\"\nvalue = \"n3\"\n}")))
	r.must("node", "drain", "n1", "-undo")
	r.must("node", "drain", "n2", "-undo")
	r.must("service", "scale", "wide", "5", "-wait")
	r.predicts(2, "critical service data would be down until the node returns",
		"warning service lone would be down until it has started", "warning service once must run once",
		"warning service pinned would be down", "critical an instance of service pinned would not be replaced")
	if out, err := r.Nodes[0].CLI(r.ctx, "cluster", "check"); err == nil {
		r.t.Errorf("the check succeeds:\n%s", out)
	}
	r.expectAnswers("at first", map[int]bool{data: true, lone: true, once: true, pinned: true, wide: true})

	r.vanish(2)
	r.expectAnswers("after the loss", map[int]bool{lone: false})
	r.expectAnswers("in the end", map[int]bool{wide: true, lone: true})
	r.expectAnswers("in the end", map[int]bool{data: false, once: false, pinned: false})
	r.must("cluster", "remove", "n3")
	r.expectAnswers("after the remedy", map[int]bool{once: true})
	r.expectAnswers("after the remedy", map[int]bool{data: false, pinned: false})
}

func predictsFailover(r *replicated) {
	r.deploy(automatic)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	r.at = holder
	kept := r.predictsLoss(home, "notice service db would fail over")
	r.vanish(home)
	r.awaitMoveFrom(home)
	r.t.Logf("%d writes are lost", len(c.judge(kept)))

	third := 3 - home - holder
	r.predicts(third, "critical the cluster would have no quorum", "critical service db would be stopped")
	r.vanish(third)
	waittest.Until(r.t, "the service is stopped", func() bool { return r.process(holder) == 0 })
	r.says("the cluster has no leader", "cluster", "check")
}

func predictsWaiting(r *replicated) {
	r.deploy("copies = 2")
	c := r.startClerks()
	home, holder := r.awaitCopies()
	r.at = holder
	kept := r.predictsLoss(home, "warning service db would wait for a person")
	r.vanish(home)
	r.says("down", "node", "list")
	r.expectAnswers("without a person", map[int]bool{8080: false})
	r.must("volume", "failover", "db", "-yes")
	r.t.Logf("%d writes are lost", len(c.judge(kept)))
}
