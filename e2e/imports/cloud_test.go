package imports

import (
	"os/exec"
	"strings"
	"testing"
)

// However instard is installed, it writes to S3 and Azure without another program. Only the tour leaves them out.
func TestOnlyTheTourLacksTheClouds(t *testing.T) {
	for tags, wanted := range map[string]bool{"": true, "nocloud": false} {
		cmd := exec.Command("go", "list", "-deps", "-tags", tags, "./cmd/instard", "./cmd/instar", "./e2e/demo")
		cmd.Dir = "../.."
		packages, err := cmd.Output()
		if err != nil {
			t.Fatalf("go list with the tags %q: %v", tags, err)
		}
		for _, sdk := range []string{"github.com/aws/", "github.com/Azure/", "gocloud.dev/", "cloud.google.com/"} {
			if has := strings.Contains(string(packages), "\n"+sdk); has != wanted {
				t.Errorf("with the tags %q, imports of %s: %t, want %t", tags, sdk, has, wanted)
			}
		}
	}
}
