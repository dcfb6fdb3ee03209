package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/clusterapi"
	"github.com/instarhq/instar/core/state"
)

// quietCluster is the membership of a cluster without problems of its own.
type quietCluster struct{ clusterapi.Membership }

func (quietCluster) Status(context.Context) (core.ClusterStatus, error) {
	return core.ClusterStatus{}, nil
}

// A token with limited reads sees the problems of its services, however their messages begin, and none of other
// services.
func TestLimitedStatusHasTheProblemsOfItsServices(t *testing.T) {
	f := newTeams(t)
	f.Put(t, func(tx *state.Tx) {
		node := core.Node{Format: 1, Name: "n1"}
		for _, name := range []string{"blog", "bank"} {
			node.VolumeProblems = append(node.VolumeProblems, core.VolumeProblem{Volume: name + "/x", Message: "no disk"})
			state.Certificates.Put(tx, name+".example", core.HostCertificate{
				Format: 1, Host: name + ".example", Failure: "refused",
			})
			state.Refusals.Put(tx, name, core.PolicyRefusal{
				Format: 1, Policy: "small", Service: name, By: "autoscaler", At: time.Now(),
			})
		}
		state.Nodes.Put(tx, "n1", node)
	})
	token := f.token("own", core.AccessViewer, true, "blog")
	f.API.Membership = quietCluster{}
	member := httptest.NewServer(newHandler(t, f.ServerConfig()))
	t.Cleanup(member.Close)
	f.URL = member.URL
	for _, path := range []string{"/v1/status", "/v1/cluster/status"} {
		_, body := f.send(token, http.MethodGet, path, "")
		for _, own := range []string{
			"volume blog/x: no disk", "no certificate for blog.example yet", "policy small prevents service blog from",
		} {
			foreign := strings.Replace(own, "blog", "bank", 1)
			if !strings.Contains(body, own) || strings.Contains(body, foreign) {
				t.Errorf("%s must have %q, and not %q:\n%s", path, own, foreign, body)
			}
		}
	}
}

// The wording of a problem does not decide who sees it.
func TestLimitedStatusDoesNotReadMessages(t *testing.T) {
	f := newTeams(t)
	f.API.Problems.Unread = func(context.Context) []core.Risk {
		return []core.Risk{
			{Service: "blog", Message: "no metrics from the blog"},
			{Service: "bank", Message: "service blog gets errors from the bank"},
			{Message: "service blog and others are slow"},
		}
	}
	_, body := f.send(f.token("own", core.AccessViewer, true, "blog"), http.MethodGet, "/v1/status", "")
	if !strings.Contains(body, "no metrics from the blog") || strings.Contains(body, "errors from the bank") ||
		strings.Contains(body, "are slow") {
		t.Errorf("the status must have only the problem of blog:\n%s", body)
	}
}
