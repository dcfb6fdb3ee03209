package server_test

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/apitest"
	"github.com/instarhq/instar/core/state"
)

// Services that an earlier version has admitted on one directory go on running, so the status must name them.
func TestStatusNamesServicesOnOneDirectory(t *testing.T) {
	f := apitest.New(t)
	f.Put(t, func(tx *state.Tx) {
		for name, source := range map[string]string{"bank": "/srv/bank", "blog": "/srv/bank/blog", "wiki": "/srv/wiki"} {
			spec := core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data", Source: source}}}
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Count: 1, Revision: 1, Active: 1, Revisions: 1})
			state.Revisions.Put(tx, name+"/1", core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
		}
	})
	status, err := f.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const want = "the sources of the volumes bank/data (/srv/bank) and blog/data (/srv/bank/blog) overlap"
	if !slices.ContainsFunc(status.Risks, func(r core.Risk) bool { return r.Message == want }) {
		t.Errorf("the risks are %+v, want %q", status.Risks, want)
	}
}
