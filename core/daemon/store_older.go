package daemon

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/storemark"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// markEvery is the shortest time between two writes of the store's mark, unless a token has changed.
	markEvery = time.Second
	// markPatience is the time for which a daemon that ends waits for the last write.
	markPatience = 2 * time.Second
	// markedRecords limits the records that one write of the mark reads.
	markedRecords = 1000
	// namedChanges is the number of lost changes that the refusal of a start names.
	namedChanges = 5
)

// positioned is a store that knows its position.
type positioned interface {
	ClusterID() string
	Generation() uint64
	Seq() uint64
}

func positionOf(store positioned) storemark.Position {
	return storemark.Position{Cluster: store.ClusterID(), Generation: store.Generation(), Seq: store.Seq()}
}

// checkStoreIsNotOlder refuses a store that lacks records which this node has had. It must run before the first write.
// A node with other members gets such records from them. Only a store that leads has applied its whole log by now.
func (d *Daemon) checkStoreIsNotOlder() error {
	mark, position := storemark.Read(d.dir.Path()), positionOf(d.store)
	if d.hasOtherMembers() || !d.store.IsLeader() || !mark.IsAheadOf(position) {
		return nil
	}

	store, dir := d.dir.File("store"), aside.Quote(d.dir.Path())
	cause := fmt.Errorf("the store %s is older than the one that this node had on %s; %s",
		store, mark.Time.Format(time.DateTime+" UTC"), describeLoss(&mark, position))
	return unusable(cause, fmt.Sprintf("if you still have the newer folder, put it back. With a snapshot file that has "+
		"more than this store's %d records, run `%s && instard restore -data-dir %s FILE`. Otherwise run "+
		"`instard cluster recover -data-dir %[3]s -yes`, which gives up the later changes, and lists them. Then start "+
		"instard. Revoked tokens stay revoked, and no instance starts or stops before you approve the recovery",
		position.Seq, aside.Move(store, "older"), dir))
}

// describeLoss says which changes an older store lacks.
func describeLoss(mark *storemark.Mark, position storemark.Position) string {
	lost, isComplete := mark.Lost(position)
	var names []string
	for _, change := range lost[:min(len(lost), namedChanges)] {
		names = append(names, strings.TrimSpace(change.Verb+" "+change.Object))
	}
	if len(names) < len(lost) || !isComplete {
		names = append(names, "changes that are not listed here")
	}

	if len(names) == 0 {
		return "it lacks no change of a user"
	}
	return "it lacks " + english.And(names)
}

// startMarking keeps the mark of the store current. A restore ends the daemon, so the generation stays the same.
func (d *Daemon) startMarking(context.Context) error {
	mark, position := storemark.Read(d.dir.Path()), positionOf(d.store)
	if mark.Cluster != position.Cluster || mark.Generation != position.Generation {
		mark = storemark.Mark{Position: position, ChangesAfter: position.Seq}
	}

	d.background("mark of the store", func(ctx context.Context) error {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			d.followStore(ctx, &mark)
		}()

		// A disk that hangs must not keep the daemon from ending.
		<-ctx.Done()
		select {
		case <-ended:
		case <-time.After(markPatience):
		}
		return ctx.Err()
	})
	return nil
}

// followStore writes the mark after each change, and once more when ctx has ended. A node with other members has none.
func (d *Daemon) followStore(ctx context.Context, mark *storemark.Mark) {
	changes, revocations := d.state.Watch(), d.state.Watch(core.KindToken, core.KindJoinToken)
	defer changes.Stop()
	defer revocations.Stop()

	for mayExist := true; ; {
		isLast := ctx.Err() != nil
		changes.Take()
		view := d.state.View()
		isAlone := isOnlyMember(view, d.cfg.Node)
		isOutdated := view.Seq() != mark.Seq || mark.Time.IsZero()
		switch {
		case isAlone && isOutdated:
			d.writeMark(view, mark)
		case !isAlone && mayExist:
			if err := storemark.Remove(d.dir.Path()); err != nil {
				d.log.Warn("cannot remove the mark of the store", "error", err)
			}
		}
		mayExist = isAlone
		if isLast {
			return
		}

		_ = revocations.WaitAny(ctx, markEvery) // fails when ctx ends
		select {
		case <-changes.Changed():
		case <-ctx.Done():
		}
	}
}

// writeMark moves the mark to a view. A failure only delays that, because a full disk must not end the node.
func (d *Daemon) writeMark(view *state.View, mark *storemark.Mark) {
	after := mark.Seq
	if view.Seq() > after+markedRecords {
		after = view.Seq() - markedRecords
		mark.ChangesAfter = after
	}
	later := d.store.DescribeAfter(after)
	if later.Omitted > 0 {
		mark.ChangesAfter = view.Seq()
	}
	slices.SortFunc(later.Lost, func(a, b core.LostRecord) int { return cmp.Compare(a.Seq, b.Seq) })
	mark.AddChanges(slices.DeleteFunc(later.Lost, func(r core.LostRecord) bool { return r.Seq > view.Seq() }))

	mark.Seq = view.Seq()
	mark.Time = d.wall.Now().UTC().Round(0)
	mark.Credentials = map[core.Kind][]string{}
	for id := range state.Tokens.All(view) {
		mark.Credentials[core.KindToken] = append(mark.Credentials[core.KindToken], id)
	}
	for id := range state.JoinTokens.All(view) {
		mark.Credentials[core.KindJoinToken] = append(mark.Credentials[core.KindJoinToken], id)
	}
	if err := mark.Write(d.dir.Path()); err != nil {
		d.log.Warn("cannot write the mark of the store", "error", err)
	}
}

func isOnlyMember(view *state.View, node string) bool {
	for name, m := range state.Members.All(view) {
		if name != node && m.State != core.MemberRemoved {
			return false
		}
	}
	return true
}
