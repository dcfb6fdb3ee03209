package sandboxed

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

func TestOnlyLinksWithAPortNeedAnEndpoint(t *testing.T) {
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }() // ends with the test

	for service, ports := range map[string][]core.Port{"worker": nil, "web": {{Name: "http"}}} {
		link := rollout.LinkRoutes(service, &core.Spec{Project: "shop", Ports: ports}, &core.Link{Named: true})[0]
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			state.Routes.Put(tx, link.Name, core.Route{Format: core.Format, Name: link.Name, Service: service, Spec: link})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		if got, want := isRouted(s.View(), &core.Service{Name: service}), ports == nil; got != want {
			t.Errorf("%s is routed: %t, want %t", service, got, want)
		}
	}
}
