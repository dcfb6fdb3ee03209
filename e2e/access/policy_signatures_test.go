package access

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// TestDockerSignatures: a policy refuses an image until it is signed with the command in the error message. A policy
// with another key finds the running service.
func TestDockerSignatures(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	registry, err := c.Engine.StartRegistry(c.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := registry.Stop(); err != nil {
			t.Error(err)
		}
	})
	c.Image, err = registry.Push(c.Context(), c.Engine, harness.ShopImage, "shop:1")
	harness.FailOn(t, err)
	dir := t.TempDir()
	keys := map[string]*dockertest.Key{}
	for _, name := range []string{"ours.pub", "theirs.pub"} {
		keys[name], err = dockertest.NewKey()
		harness.FailOn(t, err)
		harness.FailOn(t, os.WriteFile(filepath.Join(dir, name), []byte(keys[name].Public()), 0o600))
	}
	file := filepath.Join(dir, "signed.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte(harness.SignedPolicy), 0o600))
	c.Must("policy", "apply", file, "-yes")

	refused, err := c.Node.CLI(c.Context(), c.Args(1)...)
	remedy := regexp.MustCompile("is not signed: sign it with `cosign sign --key cosign.key " +
		regexp.QuoteMeta(registry.Host) + "/shop@(sha256:[0-9a-f]{64})`").FindStringSubmatch(refused)
	if err == nil || remedy == nil {
		t.Fatalf("an image that is not signed: %v\n%s", err, refused)
	}
	harness.FailOn(t, registry.SignBundled(c.Context(), keys["ours.pub"], "shop", remedy[1]))
	c.Must(c.Args(1)...)
	c.Settled("a signed image")
	c.Must("policy", "violations")

	if out := c.Must("policy", "apply", file, "-yes", "-var", "key=theirs.pub"); !strings.Contains(out,
		"1 service violates it") {
		t.Errorf("the plan for another key:\n%s", out)
	}
	c.Await("the running service breaks the policy", func() bool {
		out, err := c.Node.CLI(c.Context(), "policy", "violations")
		return err != nil && strings.Contains(out, "by no key of the policy")
	})
	harness.FailOn(t, registry.SignTagged(c.Context(), keys["theirs.pub"], "shop", remedy[1]))
	c.Must(c.Args(1)...) // only the known facts about the image change
	c.Await("the running service keeps the policy", func() bool {
		_, err := c.Node.CLI(c.Context(), "policy", "violations")
		return err == nil
	})
}
