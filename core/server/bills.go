package server

import (
	"context"
	"io"
	"iter"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/state"
)

// maxDocument is the maximum size of an uploaded file in bytes. Databases of advisories have some 100 MB.
const maxDocument = 4 << 30

// documentsPath accepts files of any size, as a stream.
const documentsPath = "/v1/documents"

// Inventory imports bills of materials and advisories.
type Inventory interface {
	sbom.Documents
	// ImportBill makes a document the bill of materials of an artifact.
	ImportBill(ctx context.Context, meta core.Meta, driver string, artifact core.Artifact, document core.Digest) (core.Bill, error)
	// ImportAdvisories imports advisories from a document or a URL, and replaces those of the same name.
	ImportAdvisories(ctx context.Context, meta core.Meta, want core.AdvisorySource) (core.AdvisorySource, error)
	RemoveAdvisories(ctx context.Context, meta core.Meta, name string) (core.Receipt, error)
}

type documentInput struct{ body io.Reader }

// Resolve implements huma.Resolver: the body is read as a stream.
func (in *documentInput) Resolve(ctx huma.Context) []error {
	in.body = ctx.BodyReader()
	return nil
}

type billInput struct {
	WriteInput
	Name     string `path:"name" maxLength:"255" doc:"A service, a digest, or driver@digest"`
	Revision int    `query:"revision" minimum:"0" doc:"Revision of the service; 0: the serving one"`
	Body     struct {
		Document core.Digest `json:"document" doc:"Digest of the uploaded file: CycloneDX, SPDX or syft's JSON"`
	}
}

type advisoriesInput struct {
	WriteInput
	Name string `path:"name" maxLength:"63"`
	Body struct {
		Document core.Digest   `json:"document,omitempty" doc:"Digest of the uploaded file"`
		Location string        `json:"location,omitempty" maxLength:"2048" doc:"Or a URL"`
		Interval core.Duration `json:"interval,omitempty" doc:"How often the URL is read again; 0: never"`
	}
}

func (s *server) registerBills(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/bills", "list-bills", "Bills of materials of running services"),
		func(_ context.Context, in *ListInput) (*pageOutput[core.BillView], error) {
			v := s.State.View()
			return page(*in, v.Seq(), sortedByID(sbom.Views(v))), nil
		})
	huma.Register(api, op(http.MethodGet, "/v1/bills/{name}", "show-bill", "The bill of materials of an artifact"),
		func(ctx context.Context, in *struct {
			Name     string `path:"name" maxLength:"255" doc:"A service, a digest, or driver@digest"`
			Revision int    `query:"revision" minimum:"0" doc:"Revision of the service; 0: the serving one"`
		},
		) (*output[core.BillContent], error) {
			return withInventory(ctx, s, func(p Inventory) (core.BillContent, error) {
				return sbom.Show(ctx, p, s.State.View(), in.Name, in.Revision)
			})
		})
	huma.Register(api, op(http.MethodPut, "/v1/bills/{name}", "import-bill", "Import a bill of materials"), s.importBill)
	huma.Register(api, documentOperation(), func(ctx context.Context, in *documentInput) (*output[core.Document], error) {
		return withInventory(ctx, s, func(p Inventory) (out core.Document, err error) {
			out.Digest, out.Size, err = p.AddDocument(ctx, http.MaxBytesReader(nil, io.NopCloser(in.body), maxDocument))
			return out, err
		})
	})
	s.registerAdvisories(api)
}

func sortedByID[T any](all map[string]T) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, id := range slices.Sorted(maps.Keys(all)) {
			if !yield(id, all[id]) {
				return
			}
		}
	}
}

func documentOperation() huma.Operation {
	o := op(http.MethodPost, documentsPath, "add-document", "Upload a file for an import; it is deleted after an hour, unless an import uses it")
	o.MaxBodyBytes, o.BodyReadTimeout = -1, -1
	o.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{"application/octet-stream": {
		Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"},
	}}}
	return o
}

func withInventory[T any](ctx context.Context, s *server, do func(Inventory) (T, error)) (*output[T], error) {
	if s.Inventory == nil {
		return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "this node has no bills of materials and advisories"))
	}
	body, err := do(s.Inventory)
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[T]{Body: body}, nil
}

var billID = regexp.MustCompile(`^([a-z0-9]+(?:-[a-z0-9]+)*)@(sha256:[0-9a-f]{64})$`)

func (s *server) importBill(ctx context.Context, in *billInput) (*output[core.Bill], error) {
	return withInventory(ctx, s, func(p Inventory) (core.Bill, error) {
		driver, artifact, err := sbom.Find(s.State.View(), in.Name, in.Revision)
		if id := billID.FindStringSubmatch(in.Name); err != nil && id != nil {
			driver, artifact, err = id[1], core.Artifact{Digest: core.Digest(id[2])}, nil // no service runs it yet
		}
		if err != nil {
			return core.Bill{}, err
		}
		return p.ImportBill(ctx, s.meta(ctx, in.WriteInput, "bill.import"), driver, artifact, in.Body.Document)
	})
}

func (s *server) registerAdvisories(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/advisories", "list-advisories", "Sets of advisories, and when they were last matched"),
		func(context.Context, *struct{}) (*output[core.AdvisoriesView], error) {
			v := s.State.View()
			out := core.AdvisoriesView{Items: []core.AdvisorySource{}}
			for _, source := range state.Advisories.All(v) {
				out.Items = append(out.Items, source)
			}
			out.Matching, _ = state.Matchings.Get(v, core.MatchingObject)
			out.Missing, out.Bills = sbom.Missing(v)
			return &output[core.AdvisoriesView]{Body: out}, nil
		})
	huma.Register(api, op(http.MethodPut, "/v1/advisories/{name}", "import-advisories", "Import advisories from an uploaded file or a URL; they replace those of the same name"),
		func(ctx context.Context, in *advisoriesInput) (*output[core.AdvisorySource], error) {
			return withInventory(ctx, s, func(p Inventory) (core.AdvisorySource, error) {
				return p.ImportAdvisories(ctx, s.meta(ctx, in.WriteInput, "advisories.import"),
					core.AdvisorySource{Name: in.Name, Digest: in.Body.Document, Location: in.Body.Location, Interval: in.Body.Interval})
			})
		})
	huma.Register(api, op(http.MethodDelete, "/v1/advisories/{name}", "remove-advisories", "Delete a set of advisories"),
		func(ctx context.Context, in *struct {
			WriteInput
			Name string `path:"name" maxLength:"63"`
		},
		) (*output[core.Receipt], error) {
			return withInventory(ctx, s, func(p Inventory) (core.Receipt, error) {
				return p.RemoveAdvisories(ctx, s.meta(ctx, in.WriteInput, "advisories.remove"), in.Name)
			})
		})
}
