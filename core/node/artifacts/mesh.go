package artifacts

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	artifactsPath = "/rpc/v1/artifacts/"      // + DRIVER/DIGEST: the artifact in the driver's export format
	artifactStall = 30 * time.Second          // maximum time without data from a node
	statusMissing = http.StatusNotFound       // the node does not have the artifact
	statusUnable  = http.StatusNotImplemented // the driver cannot export
)

// serveOthers handles requests for artifacts of other members, and the leader's requests to pin an artifact.
func (x *Exchange) serveOthers() {
	x.Mesh.HandleFunc("GET "+artifactsPath+"{driver}/{digest}", func(w http.ResponseWriter, r *http.Request) {
		if _, ok := x.member(r); !ok {
			http.Error(w, "only members of the cluster get artifacts", http.StatusForbidden)
			return
		}
		x.send(w, r, artifactKey{r.PathValue("driver"), core.Digest(r.PathValue("digest"))})
	})
	x.Mesh.HandleFunc("POST "+resolvePath, x.forVoters(withDriver(x, x.resolveFor)))
	x.Mesh.HandleFunc("POST "+imagePath, x.forVoters(withDriver(x, describeImage)))
	x.Mesh.HandleFunc("POST "+signaturesPath, x.forVoters(withDriver(x, x.signaturesFor)))
	x.Mesh.HandleFunc("POST "+versionsPath, x.forVoters(withDriver(x, listVersions)))
	x.Mesh.HandleFunc("POST "+uploadPath, x.forVoters(x.pinUploadFor))
	x.Mesh.HandleFunc("POST "+checkPath, x.forVoters(x.checkFor))
	x.Mesh.HandleFunc("POST "+outsidePath, x.forVoters(x.findDataFor))
}

// forVoters allows only voters. A voter could commit any digest itself, but a worker must not make this node read a
// path.
func (x *Exchange) forVoters(answer http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if m, ok := x.member(r); !ok || m.Role != core.RoleVoter {
			http.Error(w, "only voters have artifacts pinned", http.StatusForbidden)
			return
		}
		answer(w, r)
	}
}

func (x *Exchange) member(r *http.Request) (core.Member, bool) {
	peer, _ := mesh.PeerOf(r.Context())
	m, ok := state.Members.Get(x.State.View(), peer.Node)
	return m, ok && m.State != core.MemberRemoved
}

func (x *Exchange) send(w http.ResponseWriter, r *http.Request, key artifactKey) {
	if err := key.check(); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	select {
	case x.exports <- struct{}{}:
		defer func() { <-x.exports }()
	case <-r.Context().Done():
		return
	}
	control := http.NewResponseController(w)
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }() // the connection can be used again
	out := &counted{w: punctual{w, control}}
	err := x.export(r.Context(), key, out)
	switch {
	case err == nil:
	case out.n > 0:
		panic(http.ErrAbortHandler) // an interrupted transfer must not look complete
	default:
		http.Error(w, err.Error(), statusOf(err))
	}
}

// punctual sets a deadline for each write, so that a client that does not read cannot block a transfer.
type punctual struct {
	w       io.Writer
	control *http.ResponseController
}

// Write implements io.Writer.
func (p punctual) Write(data []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(artifactStall)); err != nil {
		return 0, err
	}
	return p.w.Write(data)
}

func statusOf(err error) int {
	switch sdk.CodeOf(err) {
	case sdk.CodeNotFound:
		return statusMissing
	case sdk.CodeUnsupported:
		return statusUnable
	}
	return http.StatusServiceUnavailable
}

// fromNode reads an artifact from another node.
func (x *Exchange) fromNode(ctx context.Context, node string, key artifactKey, use func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(artifactStall, func() {
		cancel(sdk.Unavailable(artifactStall, "not a byte of artifact %s came in %s", key.digest, artifactStall))
	})
	defer timer.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		mesh.URL(node, artifactsPath+key.driver+"/"+string(key.digest)), nil)
	if err != nil {
		return err
	}
	resp, err := x.Mesh.Client().Do(req)
	if err != nil {
		return unreachable(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }() // the body was read completely
	switch resp.StatusCode {
	case http.StatusOK:
	case statusMissing:
		return sdk.NotFound("it does not have artifact %s", key.digest)
	case statusUnable:
		return sdk.Unsupported("its driver %s cannot export artifacts", key.driver)
	default:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1024)) // without the text, the message is only less detailed
		return sdk.Unavailable(0, "%s: %s", resp.Status, bytes.TrimSpace(text))
	}
	if err := use(&lively{resp.Body, timer}); err != nil {
		return unreachable(ctx, err)
	}
	return nil
}

// unreachable sets the code of network errors. Errors of a driver already have one.
func unreachable(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	var typed *sdk.Error
	if errors.As(err, &typed) {
		return err
	}
	return sdk.Unavailable(0, "%w", err)
}

// lively resets a timer when data arrives.
type lively struct {
	r     io.Reader
	timer *time.Timer
}

// Read implements io.Reader.
func (l *lively) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	if err == nil {
		l.timer.Reset(artifactStall)
	} else {
		l.timer.Stop() // the driver may need long to verify a large artifact
	}
	return n, err
}
