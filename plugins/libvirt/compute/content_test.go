package compute

import (
	"fmt"
	"io"
	"testing"
)

func TestDiskIsUnknownWithoutGuestfish(t *testing.T) {
	needLibvirt(t)
	r := newRig(t, bed.halting, "")
	t.Setenv("PATH", "")

	err := r.driver.ReadContent(t.Context(), r.spec.Artifact.Digest, io.Discard)
	wantMatch(t, fmt.Sprint(err), "guestfish.*is not installed.*instar sbom import")
}
