package daemon

import (
	"fmt"
	"maps"
	"net"
	"slices"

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
	case record.Role == core.RoleVoter && len(record.Peers) > 1:
		return nil, refusal.WithHint("%s. Then %s", adviseToCopyAuthority(d.cfg.DataDir, record), renew)
	}
	return nil, refusal.WithHint("run `%s` on another node, and join again with %s",
		core.Command("cluster remove", record.Node), aside.NewDataDir)
}

// adviseToCopyAuthority names the command that gets the key of the CA from another voter. The node cannot ask for it,
// because it has no certificate to prove who it is.
func adviseToCopyAuthority(dataDir string, record *cluster.Record) string {
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(record.Peers)), func(n string) bool { return n == record.Node })
	host, _, _ := net.SplitHostPort(record.Peers[others[0]]) // it was checked when the member joined
	dir, file := aside.Quote(cluster.IdentityDir(dataDir)), aside.Quote(cluster.AuthorityFile(dataDir))

	// The file there is damaged if it exists, and install keeps it under another name.
	return fmt.Sprintf("this node needs the key of the CA, which every other voter has. To copy it from %s, run "+
		"`install -d -m 700 %s && ssh %s sudo cat %s | install -m 600 --backup=numbered /dev/stdin %s` as the user of "+
		"instard. If %[1]s is not a voter, or has another data directory, change the host or the path after ssh",
		others[0], dir, aside.Quote(host), aside.Quote(file), file)
}
