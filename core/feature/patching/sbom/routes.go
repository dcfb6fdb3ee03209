package sbom

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"strconv"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// maxDocument is the maximum size of an uploaded file in bytes. Databases of advisories have some 100 MB.
const maxDocument = 4 << 30

// sbomID matches the id of an SBOM: driver@digest.
var sbomID = regexp.MustCompile(`^([a-z0-9]+(?:-[a-z0-9]+)*)@(sha256:[0-9a-f]{64})$`)

type showInput struct {
	Name     string `path:"name" maxLength:"255" doc:"A service, a digest, or driver@digest"`
	Revision int    `query:"revision" minimum:"0" doc:"Revision of the service; 0: the serving one"`
}

// billInput has its name from the OpenAPI document.
type billInput struct {
	route.WriteInput
	Name     string `path:"name" maxLength:"255" doc:"A service, a digest, or driver@digest"`
	Revision int    `query:"revision" minimum:"0" doc:"Revision of the service; 0: the serving one"`
	Body     struct {
		Document core.Digest `json:"document" doc:"Digest of the uploaded file: CycloneDX, SPDX or syft's JSON"`
	}
}

// Routes returns the operations of the API on SBOMs, and the upload of documents.
func (i *Importer) Routes() []route.Route {
	return []route.Route{
		route.JSON(route.Operation{
			ID: "list-bills", Path: "GET /v1/bills",
			Summary: "Bills of materials of running services",
			Roles:   route.Everyone, Scope: route.EachItem, Shows: []core.Kind{core.KindBill},
		}, func(ctx context.Context, in *route.ListInput) (core.Page[core.BillView], error) {
			v := i.State.View()
			return route.Page(ctx, *in, v.Seq(), route.Sorted(views(v))), nil
		}),
		route.JSON(route.Operation{
			ID: "show-bill", Path: "GET /v1/bills/{name}",
			Summary: "The bill of materials of an artifact",
			Roles:   route.Everyone, Scope: route.PathObject(checkOwn),
		}, func(ctx context.Context, in *showInput) (core.BillContent, error) {
			return show(ctx, i.Documents, i.State.View(), in.Name, in.Revision)
		}),
		route.Write(route.Operation{
			ID: "import-bill", Path: "PUT /v1/bills/{name}",
			Summary: "Import a bill of materials",
			Roles:   route.Operators, Scope: route.WholeCluster, Verb: core.VerbSBOMImport,
			DuringRecovery: true,
		}, i.importNamed),
		route.JSON(route.Operation{
			ID: "add-document", Path: "POST /v1/documents",
			Summary: "Upload a file for an import; it is deleted after an hour, unless an import uses it",
			Roles:   route.Operators, Scope: route.WholeCluster,
			Verb: route.NoRecord,
			Runs: route.OnReceiver, MaxBody: route.AnySize,
		}, i.upload),
	}
}

// checkOwn refuses the SBOM of an artifact that no revision of the caller's services has.
func checkOwn(r route.Reader, request *http.Request) error {
	v, name := r.View(), request.PathValue("name")
	if state.Services.Seq(v, name) != 0 {
		return r.CheckRead(name)
	}
	revision, _ := strconv.Atoi(request.URL.Query().Get("revision")) // the operation refuses an invalid number
	driver, artifact, err := findArtifact(v, name, revision)
	runs := func(s *core.Spec) bool { return s.Compute.Driver == driver && s.Artifact.Digest == artifact.Digest }
	if err == nil && !r.HasRevision(runs) {
		return r.ErrNotOwn(core.KindBill, name)
	}
	return err
}

func (i *Importer) importNamed(ctx context.Context, meta core.Meta, in *billInput) (core.Bill, error) {
	driver, artifact, err := findArtifact(i.State.View(), in.Name, in.Revision)
	id := sbomID.FindStringSubmatch(in.Name)
	if err != nil && id != nil { // no service runs it yet
		driver, artifact, err = id[1], core.Artifact{Digest: core.Digest(id[2])}, nil
	}
	if err != nil {
		return core.Bill{}, err
	}
	return i.Import(ctx, meta, driver, artifact, in.Body.Document)
}

func (i *Importer) upload(ctx context.Context, in *route.FileInput) (core.Document, error) {
	digest, size, err := i.Documents.AddDocument(ctx, http.MaxBytesReader(nil, io.NopCloser(in.File()), maxDocument))
	return core.Document{Digest: digest, Size: size}, err
}
