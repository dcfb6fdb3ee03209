package handover

import (
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/sdk"
)

// The proxy of earlier releases is limited: after a handover it closes its connections at the longest drain time of its
// routes, and it does not create DrainingFile. So the daemon gives it the route KeepRoute before the handover, and its
// successor creates the file for it.

// KeepRoute is the id of a route whose drain time keeps the connections of a limited process. No declared route can
// have this id. The successor does not serve the route.
const KeepRoute = "instar:keep-connections"

// predecessorLink is a symbolic link in the launch directory of a successor. It leads to that of the limited process.
const predecessorLink = "predecessor"

// NewKeepRoute returns KeepRoute for a free address. It has no endpoints, and replaces the one of an earlier attempt.
func NewKeepRoute(address string, now time.Time) sdk.Route {
	const century = 100 * 365 * 24 * time.Hour
	return sdk.Route{
		ID: KeepRoute, Generation: uint64(now.UnixNano()), Listen: address, Protocol: sdk.ProtocolTCP, Drain: century,
	}
}

// NamePredecessor tells the process of a launch directory which limited process it takes over from.
func NamePredecessor(launchDir, predecessorDir string) error {
	return os.Symlink(predecessorDir, filepath.Join(launchDir, predecessorLink))
}

// MarkPredecessorDraining creates DrainingFile for the process that NamePredecessor has named.
func MarkPredecessorDraining(launchDir string) error {
	if launchDir == "" {
		return nil
	}
	return MarkDraining(filepath.Join(launchDir, predecessorLink))
}
