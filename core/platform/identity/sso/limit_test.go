package sso

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
)

// The first grant decides whether reads are limited. Only grants with the same limit add their services.
func TestGrantsLimitReads(t *testing.T) {
	grant := func(service string, limitReads bool) Grant {
		return Grant{Role: core.AccessDeployer, Users: []string{"ann"}, Services: []string{service}, LimitReads: limitReads}
	}
	c := Config{UserClaim: "name", Grants: []Grant{grant("blog", true), grant("bank", false), grant("wiki", true)}}
	caller, err := c.authorize(claims{"name": []byte(`"ann"`)})
	if err != nil || !caller.LimitReads || !slices.Equal(caller.Services, []string{"blog", "wiki"}) {
		t.Errorf("got %+v, %v", caller, err)
	}
}
