package host_test

import (
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

func TestLifeOfTheNewestHost(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	runLife(t, host.Newest)
}
