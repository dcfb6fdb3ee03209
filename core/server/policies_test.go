package server_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/accessapi"
)

// Exceptions from policies need a permission in addition to the role. That of a deployer is limited to its services.
func TestPermissionForExceptions(t *testing.T) {
	s := newSecured(t)
	c := s.client(nil)
	admin, _ := s.grant("boss", core.AccessAdmin, time.Time{})
	policy := `{"policies":[{"name":"ours","spec":{"level":"deny","require":"false"}}]}`
	if a := s.call(c, http.MethodPost, "/v1/policies", "Bearer "+admin, policy); a.status != http.StatusOK {
		t.Fatalf("status %d, %s", a.status, a.body)
	}
	create := func(name, body string) string {
		t.Helper()
		a := s.call(c, http.MethodPost, "/v1/tokens", "Bearer "+admin, `{"name":"`+name+`",`+body+`}`)
		var made accessapi.TokenCreated
		if err := json.Unmarshal([]byte(a.body), &made); err != nil || a.status != http.StatusOK {
			t.Fatalf("status %d, %s", a.status, a.body)
		}
		return made.Text
	}
	for name, tt := range map[string]struct {
		token, service string
		status         int
	}{
		"an administrator": {admin, "shop", http.StatusOK},
		"an operator":      {create("ops", `"role":"operator"`), "shop", http.StatusForbidden},
		"an operator with the permission": {
			create("ops2", `"role":"operator","permissions":["policy-exceptions"]`), "shop", http.StatusOK,
		},
		"an auditor with the permission": {
			create("sec", `"role":"auditor","permissions":["policy-exceptions"]`), "shop", http.StatusOK,
		},
		"a deployer": {
			create("ci", `"role":"deployer","services":["shop"]`), "shop", http.StatusForbidden,
		},
		"a deployer with the permission": {
			create("ci2", `"role":"deployer","services":["shop"],"permissions":["policy-exceptions"]`), "shop", http.StatusOK,
		},
		"a deployer with it, for another service": {
			create("ci3", `"role":"deployer","services":["shop"],"permissions":["policy-exceptions"]`), "bank",
			http.StatusForbidden,
		},
	} {
		a := s.call(c, http.MethodPost, "/v1/policy-exceptions", "Bearer "+tt.token,
			`{"policy":"ours","service":"`+tt.service+`","for":"1h"}`)
		if a.status != tt.status {
			t.Errorf("%s: status %d, %s", name, a.status, a.body)
		}
		if a.status == http.StatusForbidden && a.Hint == "" {
			t.Errorf("%s: the refusal has %s", name, a.body)
		}
		if a := s.call(c, http.MethodPost, "/v1/policies", "Bearer "+tt.token,
			policy); (a.status == http.StatusOK) != (name == "an administrator") {
			t.Errorf("%s declares policies: status %d", name, a.status)
		}
	}
	if a := s.call(c, http.MethodPost, "/v1/tokens", "Bearer "+admin,
		`{"name":"x","role":"viewer","permissions":["everything"]}`); a.status != http.StatusUnprocessableEntity {
		t.Errorf("an unknown permission: status %d, %s", a.status, a.body)
	}
}
