package patching

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestUploadHasNoNewerVersion(t *testing.T) {
	uploaded := &core.Revision{Spec: core.Spec{Artifact: core.Artifact{Source: "/uploaded/web/web:1.2"}}}
	_, err := new(Feature).newer(t.Context(), uploaded, "")
	if core.CodeOf(err) != core.CodeUnsupported || !strings.Contains(err.Error(), "was uploaded") {
		t.Errorf("newer: %v", err)
	}
}
