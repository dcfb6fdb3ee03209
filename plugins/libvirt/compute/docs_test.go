package compute

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestPageHasAllAttributes(t *testing.T) {
	page, err := os.ReadFile("../../../docs/drivers/libvirt.md")
	failOn(t, err)
	for _, a := range slices.Concat(targetSchema, workloadSchema) {
		if !strings.Contains(string(page), "\n| `"+a.Name+"` |") {
			t.Errorf("the page has no row for %s", a.Name)
		}
	}
}
