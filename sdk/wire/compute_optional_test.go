package wire_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// A driver without export returns Unsupported, as do drivers that were built before this function existed. This must
// also work if the caller sends a lot of data.
func TestArtifactsUnsupported(t *testing.T) {
	keeper := sdktest.ServeCompute(t, sdktest.NewNoopCompute(nil)).(sdk.ArtifactKeeper)
	var out bytes.Buffer
	if err := keeper.ExportArtifact(t.Context(), "sha256:1", &out); sdk.CodeOf(err) != sdk.CodeUnsupported ||
		out.Len() > 0 {
		t.Errorf("ExportArtifact: %v, %d bytes", err, out.Len())
	}
	for name, data := range map[string]string{"nothing": "", "much": strings.Repeat("x", 8<<20)} {
		if err := keeper.ImportArtifact(t.Context(), "sha256:1",
			strings.NewReader(data)); sdk.CodeOf(err) != sdk.CodeUnsupported {
			t.Errorf("ImportArtifact of %s: %v", name, err)
		}
	}
}

// shelf is an ArtifactKeeper with one artifact.
type shelf struct {
	*sdktest.NoopCompute
	data []byte
	err  error // of the last import's reader
}

func (s *shelf) ExportArtifact(_ context.Context, digest string, w io.Writer) error {
	if digest == "broken" {
		_, err := w.Write(s.data)
		return errors.Join(err, sdk.Unavailable(0, "the disk is broken"))
	}
	_, err := w.Write(s.data)
	return err
}

func (s *shelf) ImportArtifact(_ context.Context, digest string, r io.Reader) error {
	if digest == "full" {
		return sdk.InvalidConfig("artifact.source", "it is too large") // before anything was read
	}
	s.data, s.err = io.ReadAll(r)
	return s.err
}

func TestArtifactsOverTheWire(t *testing.T) {
	held := &shelf{NoopCompute: sdktest.NewNoopCompute(nil)}
	keeper := sdktest.ServeCompute(t, held).(sdk.ArtifactKeeper)
	for _, size := range []int{0, 1, 256 << 10, 1<<20 + 1} {
		data := bytes.Repeat([]byte("a"), size)
		if err := keeper.ImportArtifact(t.Context(), "sha256:1", bytes.NewReader(data)); err != nil ||
			!bytes.Equal(held.data, data) {
			t.Fatalf("import of %d bytes: %v, it got %d", size, err, len(held.data))
		}
		var out bytes.Buffer
		if err := keeper.ExportArtifact(t.Context(), "sha256:1", &out); err != nil || !bytes.Equal(out.Bytes(), data) {
			t.Fatalf("export of %d bytes: %v, it gave %d", size, err, out.Len())
		}
	}
	if err := keeper.ExportArtifact(t.Context(), "broken", io.Discard); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("an export that fails at its end: %v", err)
	}
	if err := keeper.ImportArtifact(t.Context(), "full",
		strings.NewReader(strings.Repeat("x", 8<<20))); sdk.CodeOf(err) != sdk.CodeInvalidConfig {
		t.Errorf("an import that is refused while it is sent: %v", err)
	}
	own := errors.New("the reader's own")
	err := keeper.ImportArtifact(t.Context(), "sha256:1", io.MultiReader(strings.NewReader("half"), failing{own}))
	if !errors.Is(err, own) {
		t.Errorf("a reader that fails: %v", err)
	}
	if err := keeper.ExportArtifact(t.Context(), "sha256:1", failing{own}); !errors.Is(err, own) {
		t.Errorf("a writer that fails: %v", err)
	}
}

// failing returns an error from every call.
type failing struct{ err error }

func (f failing) Read([]byte) (int, error)  { return 0, f.err }
func (f failing) Write([]byte) (int, error) { return 0, f.err }

// archive returns one piece of evidence, and records the request.
type archive struct {
	*sdktest.NoopCompute
	has   sdk.Evidence
	asked sdk.Artifact
	kinds []sdk.EvidenceKind
	rule  sdk.SourceRule
}

func (a *archive) FindEvidence(
	ctx context.Context, artifact sdk.Artifact, kinds []sdk.EvidenceKind, found func(sdk.Evidence) error,
) error {
	a.asked, a.kinds, a.rule = artifact, kinds, sdk.SourceRuleOf(ctx)
	return found(a.has)
}

func TestEvidenceOverTheWire(t *testing.T) {
	held := &archive{NoopCompute: sdktest.NewNoopCompute(nil), has: sdk.Evidence{
		Kind: sdk.EvidenceBill, Type: "text/spdx+json", Data: []byte("{}"), Signature: []byte{0, 255}, Digest: "sha256:2",
	}}
	finder := sdktest.ServeCompute(t, held).(sdk.EvidenceFinder)
	artifact, kinds := sdk.Artifact{
		Source: "web:1", Digest: "sha256:1",
	}, []sdk.EvidenceKind{sdk.EvidenceSignature, sdk.EvidenceBill}
	rule := sdk.SourceRule{Private: []string{"/private"}, Public: true}
	ctx, _ := sdk.WithSourceRule(t.Context(), rule)
	var found []sdk.Evidence
	err := finder.FindEvidence(ctx, artifact, kinds, func(e sdk.Evidence) error { found = append(found, e); return nil })
	if err != nil || !reflect.DeepEqual(found, []sdk.Evidence{held.has}) {
		t.Errorf("FindEvidence: %v, it found %+v; want %+v", err, found, held.has)
	}
	if held.asked != artifact || !reflect.DeepEqual(held.kinds, kinds) || !reflect.DeepEqual(held.rule, rule) {
		t.Errorf("the driver was asked for %v of %+v with %+v", held.kinds, held.asked, held.rule)
	}
}

// A driver without FindEvidence returns Unsupported, as do drivers that were built before this function existed.
func TestEvidenceUnsupported(t *testing.T) {
	finder := sdktest.ServeCompute(t, sdktest.NewNoopCompute(nil)).(sdk.EvidenceFinder)
	err := finder.FindEvidence(t.Context(), sdk.Artifact{}, nil, func(sdk.Evidence) error { return nil })
	if sdk.CodeOf(err) != sdk.CodeUnsupported {
		t.Errorf("FindEvidence: %v, want unsupported", err)
	}
}

type tagged struct{ *sdktest.NoopCompute }

func (*tagged) ListVersions(_ context.Context, source string) ([]string, error) {
	if source != "web:1" {
		return nil, sdk.NotFound("there is no %s", source)
	}
	return []string{"1", "2"}, nil
}

func TestVersionsOverTheWire(t *testing.T) {
	lister := sdktest.ServeCompute(t, &tagged{sdktest.NewNoopCompute(nil)}).(sdk.VersionLister)
	if versions, err := lister.ListVersions(t.Context(), "web:1"); err != nil ||
		!slices.Equal(versions, []string{"1", "2"}) {
		t.Errorf("%v, %v", versions, err)
	}
	if _, err := lister.ListVersions(t.Context(), "api:1"); sdk.CodeOf(err) != sdk.CodeNotFound {
		t.Error(err)
	}
	none := sdktest.ServeCompute(t, sdktest.NewNoopCompute(nil)).(sdk.VersionLister)
	if _, err := none.ListVersions(t.Context(), "web:1"); sdk.CodeOf(err) != sdk.CodeUnsupported {
		t.Error(err)
	}
}
