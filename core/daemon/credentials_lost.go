package daemon

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/identity/credentials"
)

// openCredentials reads the certificate of this node. A member without one could wait for its cluster for ever, so it
// names the way to a new one.
func (d *Daemon) openCredentials(record *cluster.Record) (*credentials.Store, error) {
	dir := cluster.IdentityDir(d.cfg.DataDir)
	store, err := credentials.Open(dir)
	if record == nil || record.Phase != cluster.PhaseMember {
		return store, err
	}
	if err == nil && store.Installed() {
		return store, nil
	}
	if err == nil {
		err = fmt.Errorf("the certificate of this member is missing in %s", dir)
	}

	renew := "run `instard cluster renew -data-dir " + aside.Quote(d.cfg.DataDir) + "`, and start instard: nothing is lost"
	refusal := core.Errorf(core.CodeCorrupt, "%w", err)
	switch {
	case cluster.HasAuthority(d.cfg.DataDir):
		return nil, refusal.WithHint("%s", renew)
	case record.Role == core.RoleVoter:
		return nil, refusal.WithHint("copy identity/ca.pem from another voter into %s, with its mode. Then %s", dir, renew)
	}
	return nil, refusal.WithHint("run `instar cluster remove %s` on another node, and join again with %s",
		record.Node, aside.NewDataDir)
}
