package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestBuildIsForTheProcessorOfItsNodes(t *testing.T) {
	node := func(name, architecture, driver string) core.Node {
		return core.Node{
			Name: name, Architecture: architecture, Targets: []core.Target{{Kind: core.DriverCompute, Driver: driver}},
		}
	}
	nodes := []core.Node{
		node("pi", "arm64", "docker"), node("pc", "amd64", "docker"), node("old", "", "docker"),
		node("vm", "s390x", "libvirt"),
	}

	for names, want := range map[string]string{
		"pi old vm": "arm64<nil>",
		"old":       "<nil>",
		"pi pc":     "web can run on amd64 (pc) and arm64 (pi), and a build is for one processor",
	} {
		web := &core.Declared{Name: "web", Spec: core.Spec{
			Compute:     core.Compute{Driver: "docker"},
			Constraints: []core.Constraint{{Attribute: "node.name", Operator: core.ConstraintIn, Values: strings.Fields(names)}},
		}}
		architecture, err := findArchitecture(&imageBuild{users: []*imageUser{{Declared: web}}}, nodes)
		if got := architecture + fmt.Sprint(err); got != want {
			t.Errorf("on %s: %s, want %s", names, got, want)
		}
	}
}
