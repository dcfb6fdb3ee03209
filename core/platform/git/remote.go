// Package git reads single commits from Git servers, over HTTP or SSH, and verifies their signatures.
//
// It keeps no clone. It fetches one commit without history into memory, so a force push or a new leader needs no
// special case. If the server supports partial clones, files are fetched when they are read. It uses no Git or SSH
// configuration of the machine.
package git

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"
	"github.com/go-git/go-git/v5/plumbing/transport"
)

// maxRefsBytes limits the list of references of a repository: about a million.
const maxRefsBytes = 64 << 20

// go-git hides multi_ack, because it cannot negotiate with it. A fetch without a clone negotiates nothing, and Azure
// DevOps refuses clients without it.
func init() { transport.UnsupportedCapabilities = nil }

// Access describes how to reach a repository.
type Access struct {
	URL      *url.URL
	Username string
	Secret   string       // a password or token for HTTP, a private key for SSH; empty: anonymous
	HostKeys []string     // for SSH
	HTTP     *http.Client // from NewHTTPClient
}

// connection is the service git-upload-pack of a server.
type connection interface {
	AdvertisedReferencesContext(ctx context.Context) (*packp.AdvRefs, error)
	UploadPack(ctx context.Context, request *packp.UploadPackRequest) (*packp.UploadPackResponse, error)
	Close() error
}

// Remote is an open repository, with its references at the time of Open. It is not safe for concurrent use.
type Remote struct {
	conn connection
	refs *packp.AdvRefs
}

// Open connects to a repository and reads its references. The Remote works until ctx ends.
func Open(ctx context.Context, a Access) (_ *Remote, err error) {
	r := &Remote{}
	if a.URL.Scheme == "ssh" {
		r.conn, err = connectSSH(ctx, a)
	} else {
		r.conn, err = connectHTTP(a)
	}
	if err != nil {
		return nil, err
	}
	r.refs, err = r.conn.AdvertisedReferencesContext(ctx)
	if err != nil {
		r.Close()
		return nil, explain(err)
	}
	return r, nil
}

// Close ends the connection.
func (r *Remote) Close() { _ = r.conn.Close() } // nothing was written

// Resolve returns the commit of a reference such as refs/heads/main; empty: there is no such reference.
func (r *Remote) Resolve(ref string) string {
	if id, exists := r.refs.References[ref]; exists {
		return id.String()
	}
	return ""
}

// DefaultBranch returns the branch that a clone starts with; empty: the server does not name one.
func (r *Remote) DefaultBranch() string {
	for _, link := range r.refs.Capabilities.Get(capability.SymRef) {
		if branch, isHead := strings.CutPrefix(link, "HEAD:refs/heads/"); isHead {
			return branch
		}
	}
	return ""
}

// canFetchFiles reports whether the server sends commits without their files, and single files later.
func (r *Remote) canFetchFiles() bool {
	return r.refs.Capabilities.Supports(capability.Filter) &&
		r.refs.Capabilities.Supports(capability.AllowReachableSHA1InWant)
}

// fetchCommit fetches a commit without its history. The server may ignore the filter.
func (r *Remote) fetchCommit(ctx context.Context, into *objects, id plumbing.Hash, filter packp.Filter) error {
	request := r.newRequest(id)
	if r.enable(request, capability.Shallow) {
		request.Depth = packp.DepthCommits(1)
	}
	if r.enable(request, capability.Filter) {
		request.Filter = filter
	}
	return r.fetch(ctx, into, request)
}

func (r *Remote) newRequest(wants ...plumbing.Hash) *packp.UploadPackRequest {
	request := packp.NewUploadPackRequest()
	request.Wants = wants
	for _, c := range []capability.Capability{capability.OFSDelta, capability.Sideband64k, capability.NoProgress} {
		r.enable(request, c)
	}
	if !r.enable(request, capability.MultiACKDetailed) {
		r.enable(request, capability.MultiACK)
	}
	return request
}

// enable adds a capability to a request, and reports whether the server has it.
func (r *Remote) enable(request *packp.UploadPackRequest, c capability.Capability) bool {
	return r.refs.Capabilities.Supports(c) && request.Capabilities.Set(c) == nil
}

func (r *Remote) fetch(ctx context.Context, into *objects, request *packp.UploadPackRequest) error {
	response, err := r.conn.UploadPack(ctx, request)
	if err != nil {
		return fmt.Errorf("fetch: %w", explain(err))
	}
	defer response.Close() //nolint:errcheck // read only
	var pack io.Reader = response
	if request.Capabilities.Supports(capability.Sideband64k) {
		pack = sideband.NewDemuxer(sideband.Sideband64k, response)
	}
	if err = into.readPack(pack); err != nil && !errors.Is(err, ErrTooLarge) {
		return fmt.Errorf("fetch: %w", err)
	}
	return err
}

// limitedBody returns the first n bytes of a body.
func limitedBody(body io.ReadCloser, n int64) io.ReadCloser { return http.MaxBytesReader(nil, body, n) }
