package daemon_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/e2e/soak"
)

// A viewer cannot read the output of instances anywhere. An auditor can read it wherever it appears.
func TestOutputIsForThoseWhoMayReadIt(t *testing.T) {
	soak.Slow(t)
	d := newDir(t)
	n := newSecureNodeIn(d, daemon.DevTargets())
	callers := n.callers(filepath.Join(d.path, "instar.sock"))
	all := routes(t, callers["admin"])
	n.until("a driver is up", func() error { return driverUp(n) })
	set := declared("leak", "")
	set.Services[0].Spec.Compute.Config = json.RawMessage(
		`{"command":["/bin/sh","-c","echo password is hunter$((1+1)); exit 3"]}`)
	if _, err := n.local.Apply(t.Context(), client.Write{}, set, nil); err != nil {
		t.Fatal(err)
	}
	n.until("the rollout has failed", func() error {
		r, err := n.local.Rollout(t.Context(), "leak/1")
		if err == nil && (r.Rollout.Failure == nil || len(r.Rollout.Failure.Logs) == 0) {
			err = fmt.Errorf("it has not: %+v", r)
		}
		return err
	})
	values := map[string]string{"{service}": "leak", "{node}": "n1", "{number}": "1", "{seq}": "1"}
	// look returns the response; of an endless stream it reads only for a while.
	look := func(column string, r route, path string) (bool, error) {
		within := limit
		if r.id == "watch" {
			within = 3 * time.Second
		}
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		_, body, err := callers[column].ask(ctx, r, path)
		if r.id == "watch" {
			err = nil
		}
		return strings.Contains(body, "hunter2"), err
	}
	for _, r := range all {
		if r.method != http.MethodGet {
			continue
		}
		path := parameter.ReplaceAllStringFunc(r.path, func(name string) string { return cmp.Or(values[name], "leak") })
		switch r.id {
		case "watch":
			path += "?from_start=true"
		case "events":
			path += "?from_start=true&end=true"
		}
		for _, column := range []string{"viewer", "no token"} {
			if seen, err := look(column, r, path); err != nil || seen {
				t.Errorf("%s, %s: what an instance has written is shown: %v; %v", r.id, column, seen, err)
			}
		}
		if slices.Contains([]string{"status", "list-services", "show-rollout", "watch"}, r.id) {
			n.until("an auditor sees the output in "+r.id, func() error { // otherwise the test would prove nothing
				seen, err := look("auditor", r, path)
				if err == nil && !seen {
					err = errors.New("it is not there")
				}
				return err
			})
		}
	}
}
