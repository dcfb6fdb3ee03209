package restore

import (
	"context"
	"io"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/server/route"
)

type restoreInput struct {
	route.WriteInput
	route.FileInput
	From    string `query:"from" maxLength:"2048" doc:"Address of the file; default: the request's body is the file"`
	Rebuild bool   `query:"rebuild" doc:"Approve the recovery as soon as every node has reported its instances"`

	AcceptLostSecrets bool `query:"accept_lost_secrets" doc:"Restore although the cluster lacks keys of the snapshot's secrets"`
	IfUnused          bool `query:"if_unused" doc:"Restore only on a node that no user has changed since its first start; the snapshot may be of another cluster"`
	AcceptDamage      bool `query:"accept_damage" doc:"Restore although old records are damaged; they become holes of the audit log"`
}

// Options are the options of a restore.
type Options struct {
	Rebuild           bool // approve the recovery when every node has reported its instances
	AcceptLostSecrets bool // restore although the running cluster lacks keys of the snapshot's secrets
	IfUnused          bool // restore only on a node that no user has changed; the snapshot may be of another cluster
	AcceptDamage      bool // restore although old records are damaged
}

// Func restores a snapshot file.
type Func func(ctx context.Context, meta core.Meta, file io.Reader, options Options) (core.Receipt, error)

// Routes returns the operation that restores a snapshot. A node without a cluster has it, too, with another function.
func Routes(restore Func) []route.Route {
	return []route.Route{
		route.Write(route.Operation{
			ID: "restore", Path: "POST /v1/restore",
			Summary: "Restore a snapshot",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbSnapshotRestore,
			Runs: route.OnReceiver, MaxBody: route.AnySize,
			DuringRecovery: true,
		}, restore.handle),
	}
}

func (restore Func) handle(ctx context.Context, meta core.Meta, in *restoreInput) (core.Receipt, error) {
	options := Options{
		Rebuild: in.Rebuild, AcceptLostSecrets: in.AcceptLostSecrets, IfUnused: in.IfUnused, AcceptDamage: in.AcceptDamage,
	}
	if in.From == "" {
		return restore(ctx, meta, in.File(), options)
	}
	file, err := bucket.OpenFile(ctx, in.From)
	if err != nil {
		return core.Receipt{}, err
	}
	defer func() { _ = file.Close() }() // only read
	return restore(ctx, meta, file, options)
}
