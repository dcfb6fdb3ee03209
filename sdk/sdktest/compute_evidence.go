package sdktest

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
)

var evidenceKinds = []sdk.EvidenceKind{sdk.EvidenceSignature, sdk.EvidenceBill}

var computeEvidence = []computeCheck{
	{
		"evidence/attached", "FindEvidence returns the same evidence each time, and only the requested kinds",
		func(c *computeRun) {
			finder, pinned := c.finder()
			all := c.evidence(finder, pinned, evidenceKinds...)
			if len(all) == 0 {
				c.Fatalf("no evidence is found for %s", pinned.Source)
			}
			for _, e := range all {
				if !slices.Contains(evidenceKinds, e.Kind) || e.Type == "" || strings.Contains(e.Type, ";") {
					c.Errorf("evidence has kind %q and type %q; want a kind of the sdk and a media type without parameters",
						e.Kind, e.Type)
				}
				if len(e.Data) == 0 && (e.Type != sdk.TypeDetached || len(e.Signature) == 0) {
					c.Errorf("evidence of kind %q and type %q has no data", e.Kind, e.Type)
				}
				if !digestPattern.MatchString(e.Digest) {
					c.Errorf("evidence has digest %q, want sha256: and 64 hexadecimal digits", e.Digest)
				}
			}
			for _, kind := range evidenceKinds {
				want := slices.DeleteFunc(slices.Clone(all), func(e sdk.Evidence) bool { return e.Kind != kind })
				got := c.evidence(finder, pinned, kind)
				if len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
					c.Errorf("FindEvidence of kind %q returns %d pieces, but of all kinds %d of this kind, or different ones",
						kind, len(got), len(want))
				}
			}
		},
	},
	{"evidence/none", "an artifact without evidence is not an error", func(c *computeRun) {
		c.needsCapability(sdk.CapEvidence)
		finder, _ := c.Driver.(sdk.EvidenceFinder)
		artifact := c.pin()
		artifact.Digest = digest("an image without evidence")
		if found := c.evidence(finder, artifact, evidenceKinds...); len(found) > 0 {
			c.Errorf("%d pieces of evidence are attached to %s, which does not exist", len(found), artifact.Digest)
		}
	}},
	{"evidence/callback-error", "FindEvidence returns the error of its callback", func(c *computeRun) {
		finder, pinned := c.finder()
		own := errors.New("the caller has seen enough")
		err := finder.FindEvidence(c.Context(), pinned, evidenceKinds, func(sdk.Evidence) error { return own })
		if !errors.Is(err, own) {
			c.Errorf("FindEvidence returns %v, want the error of its callback", err)
		}
	}},
}

// finder returns the driver as an EvidenceFinder, if it declares the capability, and the artifact with evidence.
func (c *computeRun) finder() (sdk.EvidenceFinder, sdk.Artifact) {
	c.Helper()
	c.needsCapability(sdk.CapEvidence)
	c.needs(c.Attested.Source != "", "Attested")
	finder, ok := c.Driver.(sdk.EvidenceFinder)
	if !ok {
		c.Fatalf("the driver declares capability %q but does not implement sdk.EvidenceFinder", sdk.CapEvidence)
	}
	pinned, err := c.Driver.Resolve(c.Context(), c.Attested)
	if err != nil {
		c.Fatalf("Resolve: %v", err)
	}
	return finder, pinned
}

func (c *computeRun) evidence(
	finder sdk.EvidenceFinder, artifact sdk.Artifact, kinds ...sdk.EvidenceKind,
) []sdk.Evidence {
	c.Helper()
	var found []sdk.Evidence
	err := finder.FindEvidence(c.Context(), artifact, kinds, func(e sdk.Evidence) error {
		found = append(found, e)
		return nil
	})
	if err != nil {
		c.Fatalf("FindEvidence of kinds %v: %v", kinds, err)
	}
	return found
}
