package backup

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/secretkeys"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/sdk/kit/english"
)

// site restores a lost cluster on one empty node. Each step skips what is done, so the command can be repeated.
type site struct {
	commands
	c          *cli.Context
	api        *client.Client
	repository *restic.Repository

	node    string // its name
	begun   string // the backup whose state the node has already; empty: none
	catalog backupindex.Catalog
	backup  core.Backup
	history *backupindex.History
	report  *follow.DataReport
	leftOut []string // the volumes whose data the command does not restore

	hasState  bool // false: the node waits for its cluster
	equipment equipment

	dataFailures error
	down         []core.RestoredService // those that do not serve again
}

func (u commands) restoreSite(c *cli.Context, api *client.Client) error {
	if c.NArg() > 0 || c.IsSet("node") || c.IsSet("as") || !c.IsSet("repository") || !c.IsSet("password-file") {
		return ui.Usage("-all needs -repository and -password-file, and takes no service, -node or -as")
	}
	access, err := readAccess(c, c.String("repository"))
	if err != nil {
		return err
	}
	s := &site{commands: u, c: c, api: api, repository: &restic.Repository{Access: access}}
	s.report = follow.NewDataReport(u.UI, c, api)
	for _, step := range []func(context.Context) error{
		s.findBegun, s.chooseBackup, s.installEquipment, s.restoreCluster, s.approveRecovery, s.giveUpLostInstances,
		s.sayLacks, s.restoreData, s.awaitServices, s.checkOutcome,
	} {
		if err := step(c.Context); err != nil {
			return err
		}
	}
	return u.Show(c, s.backup, func() error {
		result := "cluster " + s.backup.Cluster + " is restored as of " + follow.Moment(s.backup.Time)
		if len(s.leftOut) > 0 {
			s.report.Warn("%s, without the data of %s", result, english.Some(s.leftOut, 5))
		} else {
			u.SayDone("%s\n", result)
		}

		u.Say("  if disks of its former machines are left, they have newer data\n")
		u.Say("  backups and Git sources are paused, and so are audit streams, notifications and renewals of certificates.\n")
		u.Say("    Unless this is a trial: instar backup resume\n")
		u.Say("    and for each Git source: instar source resume NAME\n")
		u.Say("  tokens that were revoked after the backup are valid again: instar token list\n")
		u.sayPausedTargets(c.Context, api)
		return nil
	})
}

// findBegun finds out whether an earlier command has restored the state. Otherwise the node itself checks that it is
// empty, when it gets the state.
func (s *site) findBegun(ctx context.Context) error {
	health, err := s.api.Health(ctx)
	if err != nil {
		return err
	}
	s.node, s.hasState = health.Node, health.Seq > 0
	if !s.hasState {
		return nil
	}
	stored, err := s.api.BackupRepository(ctx)
	s.begun = stored.RestoredFrom
	if core.IsNotFound(err) {
		return nil
	}
	return err
}

func (s *site) chooseBackup(ctx context.Context) (err error) {
	from := backupChoice(s.c.String("from"))
	if from == "" {
		from = s.begun
	}
	s.catalog, err = backupindex.ListFor(ctx, s.repository, from)
	if err != nil {
		return err
	}
	chosen, err := s.catalog.Choose(backupindex.Choice{From: from})
	if err != nil {
		return err
	}
	if s.begun != "" && chosen.Name != s.begun {
		return ui.Failed("this node has the state of backup %s already", s.begun).
			WithHint("continue without -from, or begin again with a new data directory; keep the old one, which has the volumes")
	}
	for _, other := range s.catalog.Backups("") {
		if other.ClusterID != chosen.ClusterID && !backupindex.IsName(from) {
			return ui.Usage("the repository has backups of several clusters").WithHint(
				"name one: -from %s for %s, or -from %s for %s", chosen.Name, chosen.Cluster, other.Name, other.Cluster)
		}
	}
	s.backup, err = s.catalog.Read(ctx, s.repository, chosen.Name)
	if err != nil {
		return err
	}
	s.history = s.catalog.History(s.repository, &s.backup)
	s.printBackup(&s.backup)
	s.sayNewerBackup()
	s.saySources()
	if err := s.findEquipment(ctx); err != nil {
		return err
	}
	s.sayRoom()
	return s.Confirm(s.c, "Restore this cluster on node "+s.node+", and start its services?")
}

// restoreCluster restores the state and the secrets, and gives the cluster the current access to the repository.
func (s *site) restoreCluster(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "instar-restore-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	s.Say("restoring the state of the cluster\n")
	indexes, _ := s.catalog.Snapshots(s.backup.Name)
	if err := s.repository.Restore(ctx, indexes[len(indexes)-1], dir, false); err != nil {
		return err
	}
	state := secretkeys.NewSnapshot(s.UI, s.c, filepath.Join(dir, backupindex.StateFile))
	keys, err := s.readKeys(state, dir)
	if err == nil && s.begun == "" {
		_, err = s.restore(s.c, s.api, state, client.RestoreOptions{IfUnused: true})
	}
	if err == nil {
		_, err = follow.UntilReady(s.UI, s.c, s.api, follow.InitTimeout)
	}
	if err == nil && len(keys) > 0 {
		err = secretkeys.Adopt(s.UI, s.c, s.api, keys)
	}
	if err == nil {
		_, err = s.api.InitBackups(ctx, connect.Write(s.c), core.BackupInit{
			Address: s.repository.Address, Password: s.repository.Password, Env: s.repository.Env,
		})
	}
	return err
}

func (s *site) readKeys(state *secretkeys.Snapshot, dir string) ([]core.SecretKey, error) {
	sealed, err := state.Sealed(s.api)
	if err != nil || sealed == nil || s.c.Bool("without-secrets") {
		return nil, err
	}
	locked, err := os.ReadFile(filepath.Join(dir, backupindex.KeyFile))
	if err != nil {
		return nil, err
	}
	identities, err := backupindex.UnlockKey(locked, s.repository.Password)
	if err != nil {
		return nil, err
	}
	return secretkeys.Decrypt(sealed, identities)
}

// approveRecovery approves when this node has reported its instances. It does not wait for the lost ones.
func (s *site) approveRecovery(context.Context) error {
	began := time.Now()
	return follow.Until(s.UI, s.c, func(ctx context.Context) (string, error) {
		view, err := s.api.Recovery(ctx)
		if core.IsNotFound(err) || !view.Approved.IsZero() {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		nodes, err := connect.All(ctx, s.api.Nodes, client.List{})
		own := slices.IndexFunc(nodes, func(n core.Node) bool { return n.Name == s.node })
		if err != nil || own < 0 || awaitsReport(&nodes[own], view.Silent, time.Since(began)) {
			return "waiting for the report of node " + s.node + " (instar recovery show)", err
		}
		for _, lost := range nodes {
			if lost.Name == s.node {
				continue
			}
			if err := s.removeLost(ctx, lost.Name); err != nil {
				return "", err
			}
		}
		_, err = s.api.ApproveRecovery(ctx, connect.Write(s.c), core.ApproveRequest{Missing: true})
		return "", err
	})
}

// driverStart is how long a target that is not healthy may still be starting.
const driverStart = 30 * time.Second

// awaitsReport reports whether a node has a silent target that can answer. The lost machine with its name may have had
// other ones.
func awaitsReport(node *core.Node, silent []string, waited time.Duration) bool {
	return slices.ContainsFunc(node.Targets, func(t core.Target) bool {
		isSilent := t.Kind == core.DriverCompute && slices.Contains(silent, t.Driver+"/"+t.Name+" on "+node.Name)
		return isSilent && (t.Healthy || waited < driverStart)
	})
}

// giveUpLostInstances removes the lost nodes that only instances still name, because a standalone node has restored no
// members. A service with data would wait for them.
func (s *site) giveUpLostInstances(ctx context.Context) error {
	nodes, err := connect.All(ctx, s.api.Nodes, client.List{})
	if err != nil {
		return err
	}
	instances, err := connect.All(ctx, s.api.Instances, client.List{})
	lost := map[string]bool{}
	for _, view := range instances {
		lost[view.Instance.Node] = true
	}
	for _, node := range nodes {
		delete(lost, node.Name)
	}
	for name := range lost {
		if err := s.removeLost(ctx, name); err != nil {
			return err
		}
	}
	return err
}

// removeLost removes a node, unless that is done already. A cluster answers that with a conflict about the member, and
// a standalone node says that it has no members.
func (s *site) removeLost(ctx context.Context, name string) error {
	_, err := s.api.RemoveMember(ctx, connect.Write(s.c), name, true)
	if e, ok := core.AsError(err); ok && (e.Code == core.CodeNotFound || e.Code == core.CodeUnsupported ||
		e.Code == core.CodeConflict && e.Object == string(core.KindMember)+"/"+name) {
		return nil
	}
	return err
}
