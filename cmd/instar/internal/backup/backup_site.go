package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
	for _, step := range []func(context.Context) error{
		s.findBegun, s.chooseBackup, s.restoreCluster, s.approveRecovery, s.giveUpLostInstances, s.restoreData,
	} {
		if err := step(c.Context); err != nil {
			return err
		}
	}
	return u.Show(c, s.backup, func() error {
		u.SayDone("cluster %s is restored; `instar status` shows how its services start\n", s.backup.Cluster)
		u.Say("  backups and Git sources are paused. Unless this is a trial: instar backup resume\n")
		u.Say("  tokens that were revoked after the backup are valid again: instar token list\n")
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
	s.node = health.Node
	if health.Seq == 0 {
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
	s.catalog, err = backupindex.List(ctx, s.repository)
	if err != nil {
		return err
	}
	from := backupChoice(s.c.String("from"))
	if from == "" {
		from = s.begun
	}
	chosen, err := s.catalog.Choose(backupindex.Choice{From: from})
	if err != nil {
		return err
	}
	if s.begun != "" && chosen.Name != s.begun {
		return ui.Failed("this node has the state of backup %s already", s.begun).
			WithHint("continue without -from, or begin again with an empty data directory")
	}
	for _, other := range s.catalog.Backups("") {
		if other.ClusterID != chosen.ClusterID && !backupindex.IsName(from) {
			return ui.Usage("the repository has backups of several clusters").WithHint(
				"name one: -from %s for %s, or -from %s for %s", chosen.Name, chosen.Cluster, other.Name, other.Cluster)
		}
	}
	s.backup, err = backupindex.Read(ctx, s.repository, chosen.Name)
	if err != nil {
		return err
	}
	s.printBackup(&s.backup)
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
	if err := s.repository.Restore(ctx, indexes[0], dir, false); err != nil {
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
	return follow.Until(s.UI, s.c, func(ctx context.Context) (string, error) {
		view, err := s.api.Recovery(ctx)
		if core.IsNotFound(err) || !view.Approved.IsZero() {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		nodes, err := connect.All(ctx, s.api.Nodes, client.List{})
		if err != nil || !slices.ContainsFunc(nodes, func(n core.Node) bool { return n.Name == s.node }) ||
			slices.ContainsFunc(view.Silent, func(target string) bool { return strings.HasSuffix(target, " "+s.node) }) {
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

// restoreData restores each service whose data is missing. If one fails, the others still get theirs.
func (s *site) restoreData(ctx context.Context) (failures error) {
	err := follow.Until(s.UI, s.c, func(ctx context.Context) (string, error) {
		jobs, err := connect.All(ctx, s.api.BackupJobs, client.List{})
		if i := slices.IndexFunc(jobs, func(j core.BackupJobView) bool { return j.IsRunning() }); i >= 0 {
			return jobs[i].Progress, nil // of an interrupted command
		}
		return "", err
	})
	if err != nil {
		return err
	}
	volumes, err := connect.All(ctx, s.api.Volumes, client.List{})
	if err != nil {
		return err
	}
	lost := map[string][]string{} // by service: its volumes, as a backup names them
	for _, view := range volumes {
		switch v, what := &view.Volume, "volume "+view.Volume.ID(); {
		case slices.ContainsFunc(s.backup.Omitted, func(g core.BackupGap) bool { return g.What == what }):
			s.Say("%s %s was excluded; `instar status` says how to start without it\n", s.Style.Warn("!"), what)
		case v.Source == "":
			lost[v.Service] = append(lost[v.Service], what)
		}
	}
	for _, service := range slices.Sorted(maps.Keys(lost)) {
		if err := s.restoreService(ctx, service, lost[service]); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", service, err))
		}
	}
	for _, p := range s.backup.Parts {
		if p.Source != "" {
			s.Say("%s instar does not write to %s; fetch it: instar backup files volumes/%s/%s -from %s -to FILE.tar\n",
				s.Style.Warn("!"), p.Source, p.Service, p.Volumes[0], s.backup.Name)
		}
	}
	if failures != nil {
		return ui.Failed("the cluster is restored, but not all data: %v", failures).
			WithHint("repeat the command, or use an earlier backup: instar backup restore SERVICE -from NAME")
	}
	return nil
}

// restoreService restores a service from the chosen backup, or from an earlier one if that lacks one of its volumes.
func (s *site) restoreService(ctx context.Context, service string, volumes []string) error {
	for _, b := range s.catalog.Backups(s.backup.ClusterID) {
		if b.Time.After(s.backup.Time) || !slices.Contains(b.Services, service) {
			continue
		}
		index, err := s.backup, error(nil)
		if b.Name != index.Name {
			index, err = backupindex.Read(ctx, s.repository, b.Name)
		}
		if err != nil {
			return err
		}
		if !hasAll(&index, volumes) {
			continue
		}
		how := core.BackupRestoreRequest{From: b.Name, Node: s.node, IfMissing: true}
		job, err := s.api.RestoreFromBackup(ctx, connect.Write(s.c), service, how)
		if err == nil {
			job, err = s.awaitJob(s.c, s.api, job.Name)
		}
		if err == nil {
			s.SayDone("%s\n", job.Result)
		}
		return err
	}
	return fmt.Errorf("no backup up to %s has %s", s.backup.Time.Format(time.RFC3339), strings.Join(volumes, " and "))
}

func hasAll(b *core.Backup, volumes []string) bool {
	var has []string
	for _, part := range b.Parts {
		has = append(has, part.Contents()...)
	}
	return !slices.ContainsFunc(volumes, func(v string) bool { return !slices.Contains(has, v) })
}
