package sdktest

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// computeSources has the checks of what a driver takes from the source of an artifact, and keeps.
var computeSources = []computeCheck{
	{"resolve/source-rule", "a driver that reports a source rule as applied reads no file against it", checkSourceRule},
	{"evidence/source-rule", "FindEvidence reads no file of a private directory", checkEvidenceRule},
	{"fetch/other-digest", "I3: Fetch never accepts content with another digest", checkOtherDigest},
	{"prune/keeps-listed", "Prune keeps the listed artifacts, and frees nothing when it is repeated", checkPruneKeeps},
	{"versions/listed", "the versions of a source include its own", checkVersionsListed},
}

func isLocal(a sdk.Artifact) bool {
	_, err := os.Stat(a.Source)
	return err == nil && filepath.IsAbs(a.Source)
}

func (c *computeRun) needsLocal(a sdk.Artifact) {
	c.Helper()
	if !isLocal(a) {
		c.Skipf("not run: the artifact is not a path of this machine")
	}
}

func checkSourceRule(c *computeRun) {
	c.needsLocal(c.Artifact)
	ctx, isApplied := sdk.WithSourceRule(c.Context(), sdk.SourceRule{})
	pinned, err := c.Driver.Resolve(ctx, c.Artifact)
	if err != nil {
		c.Fatalf("Resolve with an empty rule: %v", err)
	}
	if !isApplied() {
		return // the daemon then accepts paths only from administrators
	}

	closed := c.TempDir()
	link, absent := filepath.Join(closed, filepath.Base(pinned.Source)), filepath.Join(closed, "absent")
	if err := errors.Join(os.Chmod(closed, 0o700), os.Symlink(pinned.Source, link)); err != nil {
		c.Fatalf("%v", err)
	}

	wantRefusal := func(what string, rule sdk.SourceRule, a sdk.Artifact) {
		ctx, _ := sdk.WithSourceRule(c.Context(), rule)
		_, err := c.Driver.Resolve(ctx, a)
		wantCode(c, err, sdk.CodeInvalidConfig, "Resolve of %s", what)
	}
	private, public := sdk.SourceRule{Private: []string{filepath.Dir(pinned.Source)}}, sdk.SourceRule{Public: true}
	wantRefusal("a path below SourceRule.private", private, c.Artifact)
	wantRefusal("a link into SourceRule.private", private, sdk.Artifact{Source: link})
	wantRefusal("a path that not all users can read, with SourceRule.public", public, sdk.Artifact{Source: absent})
	wantRefusal("a forbidden path with the checksum of a stored artifact, without SourceRule.held", public,
		sdk.Artifact{Source: absent, Checksum: pinned.Digest})
}

func checkEvidenceRule(c *computeRun) {
	finder, pinned := c.finder()
	c.needsLocal(pinned)

	ctx, _ := sdk.WithSourceRule(c.Context(), sdk.SourceRule{Private: []string{filepath.Dir(pinned.Source)}})
	_ = finder.FindEvidence(ctx, pinned, evidenceKinds, func(e sdk.Evidence) error { // a refusal is valid
		c.Errorf("FindEvidence has read a %s in a directory that FindEvidenceRequest.rule forbids", e.Kind)
		return nil
	})
}

func checkOtherDigest(c *computeRun) {
	c.needsLocal(c.Artifact) // a remote backend may compare the digest when it starts the instance
	other := sdk.Artifact{Source: c.Artifact.Source, Digest: digest("the former content of the source")}
	if c.Driver.Fetch(c.Context(), other, nil) == nil {
		c.Errorf("Fetch accepts a source that does not have Artifact.digest: compare them, and return Conflict")
	}
}

func checkPruneKeeps(c *computeRun) {
	c.needsArtifact()
	pinned := c.pin()
	prune := func() int64 {
		freed, err := c.Driver.Prune(c.Context(), []string{pinned.Digest})
		if err != nil {
			c.Fatalf("Prune: %v", err)
		}
		return freed
	}
	prune()
	wantField(c, "PruneResponse.freed of a repeated call", prune(), 0)

	var err error
	if c.declares(sdk.CapArtifacts) {
		err = c.keeper().ExportArtifact(c.Context(), pinned.Digest, io.Discard)
	} else if isLocal(pinned) {
		pinned.Source += "-that-is-gone"
		err = c.Driver.Fetch(c.Context(), pinned, nil)
	}
	if err != nil {
		c.Errorf("an artifact in PruneRequest.keep must stay usable without its source: %v", err)
	}
}

func checkVersionsListed(c *computeRun) {
	lister := optional[sdk.VersionLister](c, sdk.CapVersions)
	c.needsArtifact()
	source := c.Artifact.Source
	versions, err := lister.ListVersions(c.Context(), source)
	if err != nil && sdk.CodeOf(err) != sdk.CodeInternal {
		c.Skipf("not run: it needs an artifact with versions: %v", err)
	}

	if !slices.ContainsFunc(versions, func(v string) bool { return v != "" && strings.Contains(source, v) }) {
		c.Errorf("ListVersionsResponse.versions is %.200s, %v; want it with the version that %q names",
			plain(versions), err, source)
	}
}
