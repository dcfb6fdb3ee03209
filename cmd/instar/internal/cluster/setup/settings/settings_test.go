package settings

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func directoryWith(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		failOn(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// expectSame compares settings with a configuration as instard reads both.
func expectSame(t *testing.T, got Settings, want string) {
	t.Helper()
	text, _ := got.Render("")
	a := must(nodeconfig.Parse(map[string][]byte{"a": text}))
	b := must(nodeconfig.Parse(map[string][]byte{"b": []byte(want)}))
	if !reflect.DeepEqual(a.Settings(), b.Settings()) || !reflect.DeepEqual(a.SSO, b.SSO) {
		t.Fatalf("got\n%s\nwant\n%s", text, want)
	}
}

const (
	sso    = "sso {\nissuer = \"https://id.example.com\"\nclient_id = \"a\"\n"
	admins = "role \"admin\" { groups = [\"ops\"] }\n"
	staff  = "role \"viewer\" { groups = [\"staff\"] }\n"
)

// variants has the spellings of each part of a configuration.
var variants = [][]string{
	{`cluster = "main" # hunter2`, `cluster { name = "main" }`},
	{"", `node { labels = { "for" = "ü $${a} %%{b}", "a.b" = "\\" } }`, "node {\nlabels = {\n# hunter2\na = 1\n}\n}"},
	{"", `volumes { allow = ["/srv"] }`, "volumes {\nsource \"/a b.c\" { services = [\"db\"] }\n}"},
	{"", sso + admins + staff + admins + "}", sso + staff + admins + "}"},
	{"", `derive "docker" { env = { A = "hunter2" } }`, `derive "docker" { env = { A = "hunter22" } }`},
	{"", `traffic "acme" "a" {}`, "traffic \"acme\" \"a\" {\nanything = <<-E\n  hunter2\n  E\n}"},
	{"", "acme {\ndns \"command\" {\nzones = [\"a.example\"]\ncommand = [\"/bin/dns\", \"hunter2\"]\n}\n}"},
}

func TestAPulledDirectoryGivesEachNodeWhatItHas(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 15 {
		path := t.TempDir()
		d := must(Open(path))
		for range 3 { // the machines are edited in between
			var nodes []Node
			texts := map[string]string{}
			for i, name := range []string{"n1", "all", "n3"} {
				for _, part := range variants {
					texts[name] += part[min(random.IntN(5), len(part)-1)] + "\n"
				}
				nodes = append(nodes, Node{Name: name, IsVoter: i < 2, Current: must(Parse(name, []byte(texts[name])))})
			}
			must(d.Pull(nodes, nil, false))

			for _, n := range nodes {
				got := must(d.For(n))
				expectSame(t, got, texts[n.Name])
				if changes := Compare(n.Current, got); len(changes) > 0 {
					t.Fatalf("%s would change: %v", n.Name, Mask{}.Show(changes))
				}
				if shown := fmt.Sprintf("%s %v", d.texts, Mask{}.Show(Compare(nil, got))); strings.Contains(shown, "hunter2") {
					t.Fatalf("a credential is in the directory or the plan: %s", shown)
				}
			}
		}
	}
}

func TestLaterFilesOverride(t *testing.T) {
	t.Setenv("SETTINGS_LEVEL", "debug")
	d := must(Open(directoryWith(t, map[string]string{
		"all.hcl":    "log {\nlevel = \"warn\"\njson = true\n}\ncompute \"a\" \"b\" { c = 1 }\n" + sso + admins + "}",
		"voters.hcl": "log { level = env(\"SETTINGS_LEVEL\") }\nsso {\n" + staff + "}",
		"n1.hcl":     "log { json = null }\ncompute \"a\" \"b\" { _remove = true }",
	})))

	voter, worker := must(d.For(Node{Name: "n1", IsVoter: true})), must(d.For(Node{Name: "n2"}))
	expectSame(t, voter, "log { level = \"debug\" }\n"+sso+staff+"}")
	expectSame(t, worker, string(d.texts[allFile]))
	if plan := fmt.Sprint(Mask{}.Show(Compare(worker, voter))); strings.Contains(plan, "debug") {
		t.Errorf("the plan shows a variable: %s", plan)
	}
	if _, err := Parse("machine", d.texts[votersFile]); err == nil {
		t.Error("the file of a machine can read the variables of the client")
	}
}

func TestMistakesHaveFileAndLine(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff\r\nlog {\r\n  level = = 1\r\n}": "all.hcl:3",
		"log {}\n\nlog {}":                      "all.hcl:3: the block log is already at line 1",
		"\na = env(\"SETTINGS_UNSET\")":         "SETTINGS_UNSET is not set",
		"\n_remove = true":                      "all.hcl:2",
		"\na = on_machine":                      "all.hcl:2: n1 has no value for a",
		"\x00\x01\xff":                          "all.hcl:1",
	} {
		d, err := Open(directoryWith(t, map[string]string{allFile: text}))
		if err == nil {
			_, err = d.For(Node{Name: "n1"})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestPinKeepsTheRestOfTheFile(t *testing.T) {
	const text = "# ours\r\nlog   { json = true }\r\n"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
	for _, stored := range []string{text, "\ufeff" + text, utf16} {
		path := directoryWith(t, map[string]string{allFile: stored})
		for _, digests := range [][]string{{"1"}, {"2", "3"}, {"3"}} {
			d := must(Open(path))
			failOn(t, d.Pin(core.DriverTraffic, "acme", digests))
			failOn(t, d.Save())
		}

		want := text + "\r\ndriver \"traffic\" \"acme\" {\r\n  sha256 = [\"2\", \"3\"]\r\n}\r\n"
		if got := must(os.ReadFile(filepath.Join(path, allFile))); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestANewNodeGetsWhatTheDirectoryLacks(t *testing.T) {
	const own = "node { name = \"n4\" }\ncluster { listen = \"10.0.0.4:4748\" }\n"
	const defaults = own + "data_dir = \"/a\"\ntraffic \"proxy\" \"local\" {}\n"
	for all, added := range map[string]string{`data_dir = "/b"`: own, `volumes { allow = ["/srv"] }`: defaults} {
		d, n := must(Open(directoryWith(t, map[string]string{allFile: all}))), Node{Name: "n4"}
		for range 2 {
			failOn(t, d.Add(n, must(Parse("defaults", []byte(defaults)))))
			expectSame(t, must(d.For(n)), added+all)
		}
	}
}

func TestKeywordsCanBeKeys(t *testing.T) {
	for _, key := range []string{"for", "if", "in", "null", "true"} {
		text := fmt.Sprintf("node { labels = { %[1]q = \"batch\" } }\ntraffic \"a\" \"b\" { c = [{ %[1]q = 1 }] }", key)
		d := must(Open(directoryWith(t, map[string]string{allFile: text})))
		expectSame(t, must(d.For(Node{Name: "n1"})), text)
	}
}

func TestAFolderWithTheNameOfAMachineIsNoDirectoryOfSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, file := range []string{"n1/instard.hcl", "nodes/all.hcl"} {
		failOn(t, os.Mkdir(filepath.Dir(file), 0o700))
		failOn(t, os.WriteFile(file, nil, 0o600))
	}

	for argument, want := range map[string]bool{"n1": false, "n2": false, "": false, "nodes": true, "./n1": true} {
		if IsDirectory(argument) != want {
			t.Errorf("%q is a directory of settings: %t", argument, !want)
		}
	}
}

func TestOnlyTheDirectoryReadsFiles(t *testing.T) {
	dir := directoryWith(t, map[string]string{allFile: `cluster = file("name.txt")`, "name.txt": "\ufeffa\r\n${b}\r\n"})
	expectSame(t, must(must(Open(dir)).For(Node{Name: "n1"})), `cluster = "a\n$${b}"`)

	if _, err := Parse("instard.hcl", fmt.Appendf(nil, "cluster = file(%q)", dir+"/name.txt")); err == nil {
		t.Error("a machine's configuration has read a file of the operator")
	}
	if _, err := Open(directoryWith(t, map[string]string{allFile: `cluster = file("missing")`})); err == nil {
		t.Error("a missing file is accepted")
	}
}

func TestAWitnessGetsNoTargetOfTheSharedFiles(t *testing.T) {
	d, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const all = "data_dir = \"/d\"\ntraffic \"proxy\" \"local\" {}\ncompute \"docker\" \"local\" { endpoint = \"e\" }\n"
	witness := Node{Name: "w1", IsVoter: true}
	if err := errors.Join(d.set(allFile, []byte(all)), d.RemoveTargets(witness), d.RemoveTargets(witness)); err != nil {
		t.Fatal(err)
	}

	for n, hasTargets := range map[*Node]bool{&witness: false, {Name: "n1", IsVoter: true}: true} {
		got, err := d.For(*n)
		text, _ := got.Render("")
		if err != nil || strings.Contains(string(text), "local") != hasTargets ||
			!strings.Contains(string(text), "data_dir") {
			t.Errorf("%s gets %s, %v", n.Name, text, err)
		}
	}
}
