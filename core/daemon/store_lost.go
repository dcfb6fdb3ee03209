package daemon

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/feature/backup/restore"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/raftstore"
)

// A store that is lost or cannot be opened needs an operator. The hints in this file name the way that loses least.
// None of them deletes a file, or touches the volumes, which are in the same data directory.

// ErrStoreUnusable is in the error of a daemon that cannot start before an operator has acted on its store.
var ErrStoreUnusable = errors.New("the volumes of this node are not affected")

func unusable(cause error, hint string) error {
	return core.Errorf(core.CodeCorrupt, "%w; %w", cause, ErrStoreUnusable).WithHint("%s", hint)
}

// hasOtherMembers reports whether this node can get its store from another one.
func (d *Daemon) hasOtherMembers() bool {
	if d.member == nil || d.member.record == nil || d.member.record.Phase != cluster.PhaseMember {
		return false
	}
	for name := range d.member.record.Peers {
		if name != d.cfg.Node {
			return true
		}
	}
	return false
}

// checkStoreIsNotLost refuses to found a cluster in a data directory that has had one. The new cluster would not know
// the running instances, and would start a second writer on their volumes (I11).
func (d *Daemon) checkStoreIsNotLost() error {
	store := d.dir.File("store")
	if raftstore.Exists(store) || !datadir.HasNode(d.dir.Path()) || d.hasOtherMembers() {
		return nil
	}
	if request, err := restore.Pending(d.dir); err != nil || request != nil {
		return err
	}
	return unusable(fmt.Errorf("%s has belonged to a cluster, but its store %s is missing", d.dir.Path(), store),
		"if you still have that folder, put it back. "+d.adviseWithoutStore())
}

// adviseWithoutStore is the hint for the only node of a cluster, whose store is gone.
func (d *Daemon) adviseWithoutStore() string {
	dir := aside.Quote(d.dir.Path())

	// Without these files, the directory counts as new. They go only after the teardown has ended all writers.
	anew := "instard teardown -data-dir " + dir + " -yes"
	then := "start instard"
	if d.member != nil {
		for _, path := range cluster.MembershipFiles(d.dir.Path()) {
			anew += " && " + aside.Move(path, "former")
		}
		then += ", run `instar cluster init`"
	}
	anew += " && " + aside.Move(d.dir.NodeFile(), "former")

	return fmt.Sprintf("With a snapshot file, or the state.instar of a backup, run `instard restore -data-dir %s FILE`, "+
		"and start instard: that gives up only the changes of the cluster since the file was saved. Without one, run "+
		"`%s`, %s, and apply your declarations again: that stops the instances, and gives up the secrets, the tokens "+
		"and the audit log. Both ways keep the data in the volumes", dir, anew, then)
}

// adviseOnDamage adds the way out to an error with which the store has refused to open.
func (d *Daemon) adviseOnDamage(err error) error {
	var forked *raftstore.ForkError
	if errors.As(err, &forked) {
		d.reportFork(forked)
		return d.adviseOnFork(forked)
	}

	var damage *raftstore.DamageError
	if !errors.As(err, &damage) {
		return err
	}
	if damage.Records == 0 || d.hasOtherMembers() {
		return unusable(err, d.adviseOnStore(damage.Records == 0))
	}

	store := d.dir.File("store")
	return unusable(err, fmt.Sprintf("the state file is intact up to record %d of %s. To continue from there, which "+
		"gives up any later change of the cluster, run `%s && instard cluster recover -data-dir %s -yes`, and start instard",
		damage.Records, damage.Time.UTC().Format(time.DateTime+" UTC"),
		aside.Move(filepath.Join(store, "raft"), "damaged"), aside.Quote(d.dir.Path())))
}

// adviseOnStore is the hint for a store that cannot be repaired.
func (d *Daemon) adviseOnStore(isStateLost bool) string {
	store := d.dir.File("store")
	switch {
	case isStateLost && raftstore.CanRebuild(store):
		return "run `" + aside.Move(filepath.Join(store, "state.db"), "damaged") +
			"`, and start instard: it rebuilds that file from its log, and nothing is lost"
	case d.hasOtherMembers():
		return adviseToFetch(store, "damaged")
	}
	return "first run `" + aside.Move(store, "damaged") + "`. " + d.adviseWithoutStore()
}

// adviseToFetch is the hint for a member that must get its store from the leader. A voter without its store forgets
// what it has acknowledged, so that is safe only while all others have it (I6).
func adviseToFetch(store, why string) string {
	return fmt.Sprintf("when `instar cluster status` on another node shows all other voters as ready, run `%s` here, and "+
		"start instard. The node gets the store from the leader, and keeps its name and its volumes",
		aside.Move(store, why))
}
