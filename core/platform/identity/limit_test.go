package identity_test

import (
	"net/http"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
)

// A worker's callers become viewers. That must not lift the limit of their reads.
func TestLimitedReadsSurviveForwarding(t *testing.T) {
	for _, role := range []core.Role{core.RoleVoter, core.RoleWorker} {
		header := http.Header{}
		sent := identity.Caller{
			Principal: "cert:blog", Role: core.AccessDeployer, Services: []string{"blog*"}, LimitReads: true,
		}
		if err := identity.Vouch(header, sent); err != nil {
			t.Fatal(err)
		}
		ctx, err := identity.Vouched(t.Context(), header, "n2", role)
		if got := identity.CallerOf(ctx); err != nil || !got.MayRead("blog-x") || got.MayRead("bank") || got.MayRead("") {
			t.Errorf("from a %s: %+v, %v", role, got, err)
		}
	}
}
