package route

import (
	"context"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
)

// maxReason is in characters.
const maxReason = 250

// Recorder writes the record of data that leaves the cluster.
type Recorder func(ctx context.Context, meta core.Meta, d core.Download) error

// HandOut records that the caller gets data, before the first byte is sent. The operation must declare HandsOut.
// Download calls it. It does not fail if the record cannot be written, because backups are needed most when there is
// no quorum: the node's log then has the download.
func HandOut(ctx context.Context, data string) error {
	request := RequestOf(ctx)
	verb := request.Operation.HandsOut
	if verb == "" {
		return core.Errorf(core.CodeInternal, "operation %s hands out data, but does not declare that", request.Operation.ID)
	}

	// No text of the client may be a reason for the log to refuse the record.
	meta := verb.By(identity.Principal(ctx), spec.Line(strings.ToValidUTF8(request.Reason, "?"), maxReason))
	download := core.Download{Data: data}
	if request.Source != meta.Principal {
		download.From = request.Source
	}

	log := request.Logger.With("principal", meta.Principal, "from", request.Source, "data", data)
	if err := request.Record(ctx, meta, download); err != nil {
		log.Warn("data leaves the cluster without a record in the audit log", "error", err)
		return ctx.Err()
	}
	log.Info("data leaves the cluster")
	return nil
}
