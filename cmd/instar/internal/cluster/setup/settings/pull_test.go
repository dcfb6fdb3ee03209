package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

var processDriver = Mask{{
	Kind: core.DriverCompute, Name: "process", Target: []core.Attribute{{Name: "allowed_users"}, {Name: "user"}},
}}

func process(attributes string) string {
	return "compute \"process\" \"local\" {\n" + attributes + "\n}\n"
}

const (
	withRoot    = `allowed_users = ["root", "www"]`
	withoutRoot = `allowed_users = ["www"]`
	info        = "log { level = \"info\" }\n"
	debug       = "log { level = \"debug\" }\n"
)

func machineWith(text, stamp string) Node {
	return Node{Name: "n1", Stamp: stamp, Current: must(Parse("n1", []byte(text)))}
}

// pulledFrom returns a directory that has seen a machine, and whose all.hcl was edited afterwards.
func pulledFrom(t *testing.T, n Node, edited string) *Directory {
	d := must(Open(t.TempDir()))
	must(d.Pull([]Node{n}, processDriver, false))
	failOn(t, d.Save())
	failOn(t, os.WriteFile(filepath.Join(d.Path, allFile), []byte(edited), 0o600))
	return must(Open(d.Path))
}

func TestPullTakesOnlyWhatWasEditedOnTheMachine(t *testing.T) {
	original := info + process(withRoot)
	for name, c := range map[string]struct{ directory, machine, want, conflict string }{
		"a shorter list":      {info + process(withoutRoot), debug + process(withRoot), debug + process(withoutRoot), ""},
		"a removed attribute": {info + process(""), debug + process(withRoot), debug + process(""), ""},
		"a removed block":     {info, process(withRoot), "", ""},
		"the same edit":       {debug + process(""), debug + process(withRoot), debug + process(""), ""},
		"two edits of a list": {
			info + process(withoutRoot), debug + process(`allowed_users = ["root"]`), debug + process(withoutRoot),
			"compute.process.local.allowed_users",
		},
		"an edit in a removed block": {info, info + process(withRoot+"\nuser = \"www\""), info, "compute.process.local.user"},
		"the removal of an edited block": {
			info + process(withRoot+"\nuser = \"www\""), info, info + process(withRoot+"\nuser = \"www\""),
			"compute.process.local",
		},
	} {
		for _, since := range []string{"a pull", "a change"} {
			t.Run(name+" since "+since, func(t *testing.T) {
				n, seen := machineWith(c.machine, "2"), machineWith(original, "1")
				if since == "a change" {
					n.Run, n.Known, seen = "7", seen.Current, machineWith(`volumes { allow = ["/srv"] }`, "0")
				}
				d := pulledFrom(t, seen, c.directory)

				for range 2 {
					pulled := must(d.Pull([]Node{n}, processDriver, false))
					expectSame(t, must(d.For(n)), c.want)

					conflict := ""
					if all := pulled.Nodes[0].Conflicts; len(all) > 0 {
						conflict = all[0].Setting().Path()
					}
					if conflict != c.conflict || d.HasSeen(n) != (conflict == "") {
						t.Fatalf("the conflict is %q, want %q; seen: %t", conflict, c.conflict, d.HasSeen(n))
					}
				}
			})
		}
	}
}

func TestOverwriteDecidesOnlyConflicts(t *testing.T) {
	d := pulledFrom(t, machineWith(info+process(withRoot), "1"), `log { level = "warn" }`+"\n"+process(withoutRoot))
	n := machineWith(debug+process(withRoot), "2")

	must(d.Pull([]Node{n}, processDriver, true))
	expectSame(t, must(d.For(n)), debug+process(withoutRoot))
}

// Earlier releases have noted only the time of a file.
func TestEachDifferenceIsAConflictIfTheEditsAreUnknown(t *testing.T) {
	d := must(Open(directoryWith(t, map[string]string{allFile: info + process(""), stampsFile: "n1 1\n"})))
	n := machineWith(debug+process(withRoot), "2")

	if pulled := must(d.Pull([]Node{n}, processDriver, false)); len(pulled.Nodes[0].Conflicts) != 2 {
		t.Errorf("pulled: %+v", pulled)
	}
	expectSame(t, must(d.For(n)), info+process(""))
}

func TestPullKeepsAVariableInTheFileOfANode(t *testing.T) {
	t.Setenv("SETTINGS_TOKEN", "hunter2")
	const block = `traffic "acme" "a" { token = %s }`
	path := pulledFrom(t, machineWith(info, "1"), info).Path
	failOn(t, os.WriteFile(filepath.Join(path, "n1.hcl"), fmt.Appendf(nil, block, `env("SETTINGS_TOKEN")`), 0o600))
	d, n := must(Open(path)), machineWith(debug, "2")

	must(d.Pull([]Node{n}, processDriver, false))
	expectSame(t, must(d.For(n)), debug+fmt.Sprintf(block, `"hunter2"`))
	if files := fmt.Sprintf("%s", d.texts); strings.Contains(files, "hunter2") {
		t.Errorf("the directory has the credential: %s", files)
	}
}

func TestTheDirectoryCannotConfirmAGuessOfACredential(t *testing.T) {
	stamps := func(token string) string {
		n := machineWith(fmt.Sprintf(`traffic "acme" "a" { token = %q }`, token), "1")
		return string(pulledFrom(t, n, "").texts[stampsFile])
	}
	if a, b := stamps("one"), stamps("two"); a != b {
		t.Errorf("%s depends on a credential:\n%s\n%s", stampsFile, a, b)
	}
}
