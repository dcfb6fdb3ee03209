package guests

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestDeadlineSaysWhatTheDriverWaitsFor(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSmallHost(t)
	disk := make([]byte, 1<<20)
	copy(disk, "\xfa\xf4") // cli; hlt
	copy(disk[510:], "\x55\xaa")
	image, file := s.hypervisor.Dir+"/halting.raw", s.hypervisor.Dir+"/db.hcl"
	harness.FailOn(t, os.WriteFile(image, disk, 0o644))
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
		artifact { source = %q }
		resources { memory = "64MiB" }
		compute "libvirt" {}
		volume "data" { path = "data" }
		rollout { progress_deadline = "60s" }
	}`, image), 0o600))

	out, _ := s.Node.CLI(t.Context(), "apply", "-yes", file)
	t.Log(out)
	for _, before := range []string{"waiting: ", "0 of 1 instances became healthy"} {
		if !regexp.MustCompile(before + `.*waits for the guest to mount its volumes`).MatchString(out) {
			t.Errorf("%q has no reason", before)
		}
	}
}
