package drivers

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const lockingTarget = `node { name = "n1" }
compute "terraform" "main" {
  modules = [%q]
  binary  = %q
  backend = {
    type = "s3", bucket = "states", key = "instar", region = "us-east-1", use_lockfile = "true"
    use_path_style = "true", skip_credentials_validation = "true", skip_requesting_account_id = "true"
    skip_metadata_api_check = "true", skip_s3_checksum = "true"
  }
  env = {
    AWS_ENDPOINT_URL = %q, AWS_ENDPOINT_URL_S3 = %[3]q, AWS_EC2_METADATA_DISABLED = "true"
    AWS_ACCESS_KEY_ID = "nobody", AWS_SECRET_ACCESS_KEY = "not-a-secret"
  }
}`

// The module kills tofu once, which leaves its lock, and a resource that no state has. The instance has failed before
// it is destroyed. The status must name the resource, also while the service is being deleted.
func TestI16TheStatusNamesWhatAKilledTofuHasLeft(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	store := s3mem.New()
	harness.FailOn(t, store.CreateBucket("states"))
	server := httptest.NewServer(gofakes3.New(store).Server())
	t.Cleanup(server.Close)

	module := filepath.Join(harness.Built.Repository, "plugins/compute/terraform/testdata/chain")
	config := harness.Declare(t, fmt.Sprintf(lockingTarget, module, harness.DevelopmentTool(t, "tofu"), server.URL))
	killed := filepath.Join(t.TempDir(), "killed")
	c := harness.StartCluster(t, node.Options{Config: config}, func(string) {})
	c.Must("apply", "-yes", "-detach", harness.Declare(t, fmt.Sprintf(`service "vm" {
		artifact { source = %q }
		compute "terraform" { inputs = { command = "if mkdir %s; then kill -9 $PPID; fi" } }
	}`, module, killed)))

	c.AwaitOutput("could not be destroyed", "status")
	c.Must("service", "delete", "vm", "-yes")
	var checked string
	waittest.For(t, "the command for the operator", func() error {
		status, err := c.Node.API.Status(t.Context())
		harness.FailOn(t, err)
		for _, r := range status.Risks {
			if r.Code == core.ProblemNotDestroyed && strings.Contains(r.Cause.Message, "terraform_data.second") {
				_, checked, _ = strings.Cut(r.Cause.Message, "touch ")
				return nil
			}
		}
		return fmt.Errorf("the problems are %+v", status.Risks)
	})
	said := c.Must("status")
	t.Log(said)
	c.MustContain(said, checked)

	harness.FailOn(t, os.WriteFile(checked, nil, 0o600))
	c.AwaitOutput("service vm is gone", "events")
	left, err := store.ListBucket("states", nil, gofakes3.ListBucketPage{})
	harness.FailOn(t, err)
	for _, object := range left.Contents {
		if strings.Contains(object.Key, "vm-") {
			t.Errorf("the backend still has %s", object.Key)
		}
	}
}
