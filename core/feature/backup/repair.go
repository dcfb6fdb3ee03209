package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/repository"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// Repairable is a store that can check and repair itself.
type Repairable interface {
	// Repair takes damaged records from the other members, and from the state of a snapshot file unless that is nil.
	Repair(ctx context.Context, state io.Reader) (core.StoreRepair, error)
	AcceptDamage(ctx context.Context) error
	Damage() core.StoreDamage
	Propose(ctx context.Context, txn core.Txn) (core.Receipt, error)
}

// repairer repairs the store of this node on request.
type repairer struct {
	store   Repairable // nil: the store has no file
	backups *repository.Service
	logger  hclog.Logger
}

type repairInput struct {
	route.WriteInput
	route.FileInput
	AcceptDamage bool `query:"accept_damage" doc:"Keep records that cannot be repaired as holes of the audit log"`
}

func (r repairer) routes() []route.Route {
	return []route.Route{
		route.Write(route.Operation{
			ID: "repair-store", Path: "POST /v1/snapshots/repair",
			Summary: "Check this node's store, and repair it from the snapshot file in the body, or else from a backup",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbSnapshotRepair,
			Runs: route.OnReceiver, MaxBody: route.AnySize, DuringRecovery: true,
		}, r.repair),
	}
}

func (r repairer) repair(ctx context.Context, meta core.Meta, in *repairInput) (result core.StoreRepair, err error) {
	if r.store == nil {
		return result, core.Errorf(core.CodeUnsupported, "the store of this node has no file to repair")
	}

	body := bufio.NewReader(in.File())
	_, end := body.Peek(1)
	hasFile := !errors.Is(end, io.EOF)
	if hasFile {
		result, err = r.fromFile(ctx, body)
	} else {
		result, err = r.store.Repair(ctx, nil)
	}
	if err != nil {
		return result, err
	}

	// Once a loss is accepted, retention may delete the last backup with the records. So the backups must have answered
	// (I16). A member that is down need not, because it fills the hole when it returns.
	if !hasFile || in.AcceptDamage {
		result.Left, err = r.fromBackups(ctx)
	}
	if err != nil || result.Left.Text == "" || !in.AcceptDamage {
		return result, err
	}

	// The record comes first, so that no hole is without one. The store refuses severe damage.
	if !result.Left.Severe {
		if err := r.recordLoss(ctx, meta, result); err != nil {
			return result, err
		}
	}
	if err := r.store.AcceptDamage(ctx); err != nil {
		return result, err
	}
	result.Left = r.store.Damage()
	r.logger.Warn("the loss of audit records is accepted", "holes", result.Left.Holes, "by", meta.Principal)
	return result, nil
}

// recordLoss writes to the audit log who accepts the loss of which records.
func (r repairer) recordLoss(ctx context.Context, meta core.Meta, result core.StoreRepair) error {
	if err := state.CheckLevel(r.backups.State.View(), "a hole in the audit log", core.LevelLasting); err != nil {
		return err
	}

	if meta.Reason != "" {
		meta.Reason += "; "
	}
	meta.Reason += fmt.Sprintf("a loss on node %s is accepted by %s: %s", result.Node, meta.Principal, result.Left.Text)

	// No object changes, but a record needs an operation. This one is a condition that always holds. It is about
	// an object of this node, because a follower may write nothing else. The record is then one of its agent.
	absent := core.Op{Kind: core.KindFinding, ID: result.Node + "/?hole", Delete: true}
	_, err := r.store.Propose(ctx, core.Txn{Meta: meta, Ops: []core.Op{absent}})
	return err
}

func (r repairer) fromFile(ctx context.Context, file io.Reader) (result core.StoreRepair, err error) {
	err = snapshotfile.ReadState(file, func(state io.Reader) (err error) {
		result, err = r.store.Repair(ctx, state)
		return err
	})
	return result, err
}

// fromBackups repairs what the last check has left, and returns what is still damaged.
func (r repairer) fromBackups(ctx context.Context) (left core.StoreDamage, _ error) {
	if r.store.Damage() == (core.StoreDamage{}) {
		return left, nil
	}

	err := r.backups.OfferStates(ctx, func(file io.Reader) (bool, error) {
		_, err := r.fromFile(ctx, file)
		return r.store.Damage() == (core.StoreDamage{}), err
	})
	left = r.store.Damage()
	if err == nil {
		return left, nil
	}

	r.logger.Warn("backups cannot be read for the repair of the store", "error", err)
	if left.Text == "" {
		return left, nil
	}
	return left, core.Errorf(core.CodeConflict, "%s; a backup may have that, but cannot be read: %v", left.Text, err).
		WithHint("repeat the command when the backups can be read. If they are lost for good, first name a new place: " +
			"instar backup init ADDRESS -password-file FILE")
}
