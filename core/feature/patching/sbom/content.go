package sbom

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/sdk/scan"
)

// Convert runs the scanner for an artifact, or for an SBOM from another program, and stores the result as a document.
func Convert(
	ctx context.Context, program *scanner.Scanner, documents Documents, kind scan.Kind, path string,
) (core.Bill, error) {
	found, err := program.SBOM(ctx, kind, path)
	if err != nil {
		return core.Bill{}, err
	}
	r, w := io.Pipe()
	go func() {
		packed := gzip.NewWriter(w)
		_, err := packed.Write(found.Content)
		w.CloseWithError(errors.Join(err, packed.Close()))
	}()
	digest, size, err := documents.AddDocument(ctx, r)
	_ = r.Close() // stops the writer if it has not finished
	return core.Bill{
		Packages: found.Packages, By: found.Scanner, Document: digest, Size: size,
		Complete: found.Complete, Unread: found.Unread,
	}, err
}

// maxContent is the maximum size of an SBOM's content in bytes. The scanner never writes more.
const maxContent = 64 << 20

// Content reads the document of an SBOM.
func Content(ctx context.Context, documents Documents, sbom *core.Bill) (json.RawMessage, error) {
	file, err := documents.OpenDocument(ctx, sbom.Document)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // only read
	packed, err := gzip.NewReader(file)
	if err != nil {
		return nil, core.Errorf(core.CodeCorrupt, "document %s: %w", sbom.Document, err)
	}
	data, err := io.ReadAll(io.LimitReader(packed, maxContent+1))
	if err != nil || len(data) > maxContent {
		return nil, core.Errorf(core.CodeCorrupt, "document %s cannot be unpacked: %w",
			sbom.Document, errors.Join(err, packed.Close()))
	}
	return data, nil
}

// readPackages returns the packages of an SBOM.
func readPackages(ctx context.Context, documents Documents, sbom *core.Bill) ([]scan.Package, error) {
	data, err := Content(ctx, documents, sbom)
	if err != nil {
		return nil, err
	}
	var content struct {
		Packages []scan.Package `json:"packages"`
	}
	if err := json.Unmarshal(data, &content); err != nil {
		return nil, core.Errorf(core.CodeCorrupt, "the bill of %s does not decode: %w", sbom.Source, err)
	}
	return content.Packages, nil
}
