package auditlog

import (
	"context"
	"encoding/json"
	"io"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/audit/report"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// RecordInput names a record.
type RecordInput struct {
	Seq uint64 `path:"seq" minimum:"1"`
}

// RecordView is a record with its bytes, so that clients can compute its leaf hash.
type RecordView struct {
	core.Record
	Raw []byte `json:"raw"` // the committed command, verbatim
}

// Consistency is a consistency proof with the larger tree head.
type Consistency struct {
	Head   core.TreeHead `json:"head"`
	Hashes []core.Hash   `json:"hashes"`
}

// Checkpoint is a signed tree head in the C2SP checkpoint format. The OpenAPI document has the name of this type.
type Checkpoint struct {
	Head core.TreeHead `json:"head"`
	Note string        `json:"note"`
	Keys []string      `json:"keys"` // public keys of the node that signed
}

type headInput struct {
	Size uint64 `query:"size"`
}

type consistencyInput struct {
	First  uint64 `query:"first" minimum:"1" required:"true"`
	Second uint64 `query:"second" doc:"0: the current size"`
}

type reportInput struct {
	Framework string    `query:"framework" required:"true" enum:"soc2,iso27001,patch"`
	From      time.Time `query:"from" required:"true"`
	To        time.Time `query:"to" doc:"End of the period, exclusive; default: now"`
	Zone      string    `query:"zone" maxLength:"64" doc:"Time zone of the page; default: UTC"`
	Format    string    `query:"format" enum:"html,json" default:"html"`
	Subject   string    `query:"vulnerability" maxLength:"100" doc:"For the framework patch: its vulnerability"`
	Hashes    bool      `query:"hashes" doc:"Only hashes of the records"`
	Earlier   []uint64  `query:"earlier" maxItems:"200" doc:"Sizes of checkpoints that you have stored: the report proves that the log extends them"`
}

type streamInput struct {
	route.WriteInput
	Name  string `path:"name" maxLength:"63"`
	After uint64 `query:"after" doc:"Begin a new stream after this record; 0: with the first one"`
	Body  core.Stream
}

type deleteStreamInput struct {
	route.WriteInput
	Name string `path:"name" maxLength:"63"`
}

// Routes returns the operations on the audit log and its streams.
func (f *Feature) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-records", Path: "GET /v1/audit/records",
			Summary: "Records of the audit log, newest first",
			Roles:   route.LogReaders, Scope: route.WholeCluster,
			Shows: []core.Kind{core.KindRefusal, core.KindSecretValue, core.KindRecoveryKey, core.KindDownload},
		}, f.listRecords),
		route.JSON(route.Operation{
			ID: "show-record", Path: "GET /v1/audit/records/{seq}",
			Summary: "One record, with its bytes",
			Roles:   route.LogReaders, Scope: route.WholeCluster,
		}, f.showRecord),
		route.JSON(route.Operation{
			ID: "list-record-changes", Path: "GET /v1/audit/changes",
			Summary: "What some records have changed, from which value to which",
			Roles:   route.LogReaders, Scope: route.WholeCluster,
		}, f.listChanges),
		route.JSON(route.Operation{
			ID: "prove-record", Path: "GET /v1/audit/records/{seq}/proof",
			Summary: "Proof that a record is in the log",
			Roles:   route.LogReaders, Scope: route.WholeCluster,
		}, f.proveRecord),
		route.Stream(route.Operation{
			ID: "export", Path: "GET /v1/audit/export",
			Summary: "The whole log in instar's export format, for offline verification",
			Roles:   route.LogReaders, Scope: route.WholeCluster,
			HandsOut: core.VerbDownloadExport,
		}, f.export),
		route.Raw(route.Operation{
			ID: "report", Path: "GET /v1/report",
			Summary: "A signed compliance report with its proofs, as a page or as JSON",
			Roles:   route.LogReaders, Scope: route.WholeCluster,
			HandsOut: core.VerbDownloadReport,
		}, f.report),

		// Hashes reveal nothing of the log. Copies of them outside the cluster prove later that it was not changed.
		route.JSON(route.Operation{
			ID: "tree-head", Path: "GET /v1/audit/head",
			Summary: "The tree head, current or at an earlier size",
			Roles:   route.Everyone, Scope: route.NoService,
		}, func(ctx context.Context, in *headInput) (core.TreeHead, error) { return f.head(ctx, in.Size) }),
		route.JSON(route.Operation{
			ID: "checkpoint", Path: "GET /v1/audit/checkpoint",
			Summary: "The tree head, signed by this node",
			Roles:   route.Everyone, Scope: route.NoService,
		}, f.signHead),
		route.JSON(route.Operation{
			ID: "prove-consistency", Path: "GET /v1/audit/consistency",
			Summary: "Proof that the log has only grown",
			Roles:   route.Everyone, Scope: route.NoService,
		}, f.proveConsistency),

		// A stream sends the log to another system, so only administrators declare one.
		route.JSON(route.Operation{
			ID: "list-streams", Path: "GET /v1/audit/streams",
			Summary: "Streams of the audit log to other systems, with their progress",
			Roles:   route.Auditors, Scope: route.WholeCluster,
			Shows: []core.Kind{core.KindStream, core.KindStreamStatus},
		}, f.listStreams),
		route.Write(route.Operation{
			ID: "put-stream", Path: "PUT /v1/audit/streams/{name}",
			Summary: "Send the audit log, or its checkpoints, to another system",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbStreamPut,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *streamInput) (core.Receipt, error) {
			in.Body.Name = in.Name
			return f.PutStream(ctx, meta, in.Body, in.After)
		}),
		route.Write(route.Operation{
			ID: "delete-stream", Path: "DELETE /v1/audit/streams/{name}",
			Summary: "Delete a stream; the other system keeps the records",
			Roles:   route.Admins, Scope: route.WholeCluster, Verb: core.VerbStreamDelete,
			DuringRecovery: true,
		}, func(ctx context.Context, meta core.Meta, in *deleteStreamInput) (core.Receipt, error) {
			return f.DeleteStream(ctx, meta, in.Name)
		}),
	}
}

func (f *Feature) showRecord(ctx context.Context, in *RecordInput) (RecordView, error) {
	record, err := f.Store.Record(ctx, in.Seq)
	return RecordView{Record: record, Raw: record.Raw}, err
}

func (f *Feature) proveRecord(ctx context.Context, in *RecordInput) (audit.Proof, error) {
	return audit.Prove(ctx, f.Store, in.Seq, f.Signer)
}

// checkWhole refuses work that needs every record while some are known to be lost. A download that has begun could
// only break off without a reason.
func (f *Feature) checkWhole() error {
	store, ok := f.Store.(interface{ Damage() core.StoreDamage })
	if !ok {
		return nil
	}

	switch damage := store.Damage(); {
	case damage.Text != "":
		return core.Errorf(core.CodeCorrupt, "the audit log of node %s cannot be verified: %s", f.Node, damage.Text).
			WithHint("ask another node, or repair this one: instar snapshot repair")
	case damage.Holes != "":
		return core.Errorf(core.CodeCorrupt, "the audit log cannot be verified: it has a hole at %s", damage.Holes).
			WithHint("instar audit list and instar audit prove work for the other records. " +
				"An older snapshot file can fill the hole: instar snapshot repair FILE")
	}
	return nil
}

func (f *Feature) export(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
	if err := f.checkWhole(); err != nil {
		return nil, err
	}
	return route.Download(ctx, "the audit log", "application/octet-stream", func(ctx context.Context, w io.Writer) error {
		_, err := audit.Export(ctx, w, f.Store, f.Signer)
		return err
	})
}

func (f *Feature) report(ctx context.Context, in *reportInput) (*huma.StreamResponse, error) {
	if err := f.checkWhole(); err != nil {
		return nil, err
	}
	made, err := report.Build(ctx, f.Store, report.Request{
		Framework: in.Framework, Subject: in.Subject, From: in.From, To: in.To, Zone: in.Zone,
		HashesOnly: in.Hashes, Earlier: in.Earlier,
		By: identity.Principal(ctx), Node: f.Node, Version: f.Version, Key: f.Key, Now: f.Wall(),
	}, f.Signer)
	if err != nil {
		return nil, err
	}
	file, err := report.Seal(made, f.Signer)
	if err != nil {
		return nil, err
	}
	body, kind := file.HTML(), "text/html; charset=utf-8"
	if in.Format == "json" {
		kind = "application/json"
		body, err = json.Marshal(file)
		if err != nil {
			return nil, err
		}
	}
	data := "the " + in.Framework + " report from " + made.From.Format(time.RFC3339) +
		" to " + made.To.Format(time.RFC3339)
	return route.Download(ctx, data, kind, func(_ context.Context, w io.Writer) error {
		_, _ = w.Write(body) // fails only if the client has disconnected
		return nil
	})
}

// head returns the tree head at a size; 0: the current one.
func (f *Feature) head(ctx context.Context, size uint64) (core.TreeHead, error) {
	if size == 0 {
		return f.Store.Head(ctx)
	}
	return f.Store.HeadAt(ctx, size)
}

func (f *Feature) signHead(ctx context.Context, _ *struct{}) (Checkpoint, error) {
	head, err := f.Store.Head(ctx)
	if err != nil {
		return Checkpoint{}, err
	}
	signed, err := audit.SignCheckpoint(head, f.Signer)
	return Checkpoint{Head: head, Note: signed, Keys: []string{f.Key}}, err
}

func (f *Feature) proveConsistency(ctx context.Context, in *consistencyInput) (Consistency, error) {
	head, err := f.head(ctx, in.Second)
	if err != nil {
		return Consistency{}, err
	}
	hashes, err := f.Store.ConsistencyProof(ctx, in.First, head.Size)
	return Consistency{Head: head, Hashes: hashes}, err
}

func (f *Feature) listStreams(ctx context.Context, in *route.ListInput) (core.Page[core.StreamView], error) {
	v := f.State.View()
	view := func(stream core.Stream) core.StreamView {
		status, _ := state.StreamStates.Get(v, stream.Name)
		return core.StreamView{Stream: stream, Status: status, Behind: v.Seq() - min(status.Seq, v.Seq())}
	}
	return route.Page(ctx, *in, v.Seq(), route.Map(state.Streams.All(v), view)), nil
}
