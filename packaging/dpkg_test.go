package packaging

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// machine is a root directory in which the real dpkg installs a package with the scripts of this one, and with programs
// that only print their arguments.
type machine struct {
	*testing.T
	root, deb string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	top := t.TempDir()
	m := &machine{T: t, root: filepath.Join(top, "root"), deb: filepath.Join(top, "instar.deb")}
	tree := filepath.Join(top, "tree")
	files := map[string]string{
		"DEBIAN/control": "Package: instar\nVersion: 1.2.3\nArchitecture: all\nMaintainer: x <x@x.example>\n" +
			"Description: x\n",
		"DEBIAN/conffiles":        "/etc/instar/instard.hcl\n",
		"etc/instar/instard.hcl":  "cluster = \"main\"\n",
		"usr/bin/instar":          "#!/bin/sh\necho \"asked for $*: hello-1\"\n",
		"usr/bin/instard":         "#!/bin/sh\necho \"instard $*\"\n[ ! -e \"$(dirname \"$0\")/../stuck\" ]\n",
		"usr/bin/instar-x-driver": "#!/bin/sh\n",
	}
	for script, source := range map[string]string{
		"postinst": "postinstall.sh", "prerm": "preremove.sh", "postrm": "postremove.sh", "templates": "templates",
	} {
		data, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		files["DEBIAN/"+script] = string(data)
	}
	for name, content := range files {
		m.write(filepath.Join(tree, name), content)
	}
	m.write(filepath.Join(m.root, "etc/debconf.conf"),
		"Config: c\nTemplates: t\n\nName: c\nDriver: File\nFilename: /etc/c.dat\n\nName: t\nDriver: File\n"+
			"Filename: /etc/t.dat\n")
	m.write(filepath.Join(m.root, "var/lib/dpkg/status"), "")
	m.run("dpkg-deb", "--build", "--root-owner-group", "-Znone", tree, m.deb)
	return m
}

func (m *machine) write(path, content string) {
	m.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		m.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
		m.Fatal(err)
	}
}

func (m *machine) run(name string, args ...string) string {
	m.Helper()
	cmd := exec.CommandContext(m.Context(), name, args...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "DPKG_ROOT="+m.root)
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return string(out)
}

func (m *machine) dpkg(args ...string) string {
	m.Helper()
	return m.run("dpkg",
		append([]string{"--root=" + m.root, "--log=/dev/null", "--force-script-chrootless", "--force-not-root"}, args...)...)
}

func (m *machine) has(path string) bool {
	_, err := os.Stat(filepath.Join(m.root, path))
	return err == nil
}

// answer is what an administrator says to the question of a purge.
func (m *machine) answer(answer string) {
	m.Helper()
	file := filepath.Join(m.TempDir(), "answers")
	m.write(file, "instar instar/purge boolean "+answer+"\n")
	m.run("debconf-set-selections", file)
}

func TestRemovalLeavesWhatEndsTheRest(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.dpkg("-i", m.deb)
	m.write(filepath.Join(m.root, "etc/instar/instard.hcl"),
		"cluster = \"main\"\ndata_dir = \"/srv/instar\" # a larger disk\n")
	m.write(filepath.Join(m.root, "srv/instar/drivers.json"), "{}")
	out := m.dpkg("-r", "instar")
	command, ok := strings.CutPrefix(out[max(0, strings.Index(out, "to end them: ")):], "to end them: ")
	if !ok || !strings.Contains(out, "asked for instance list: hello-1") {
		t.Fatalf("the removal does not list the remaining instances, with the command to stop them:\n%s", out)
	}
	command, _, _ = strings.Cut(command, "\n")
	if out := m.run("sh", "-c", command); !strings.HasPrefix(out, "instard teardown -config ") {
		t.Errorf("%s prints %q", command, out)
	}
	if m.has("usr/bin/instard") || !m.has("var/lib/instar/removed/instar-x-driver") ||
		!m.has("var/lib/instar/removed/instard.hcl") {
		t.Error("the package is still there, or the driver or the configuration is gone")
	}
	m.dpkg("-i", m.deb)
	if m.has("var/lib/instar/removed") || !m.has("srv/instar/drivers.json") {
		t.Error("an installation does not remove the copies, or removes data")
	}
	if out := m.dpkg("-i", m.deb); strings.Contains(out, "to end them") || m.has("var/lib/instar/removed") {
		t.Errorf("an upgrade behaves as a removal:\n%s", out)
	}
}

func TestPurgeDeletesDataOnlyWhenToldTo(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		answer string
		stuck  bool // something cannot be ended
		want   bool // the data stays
		says   string
	}{
		"no answer":      {"", false, true, "the data stays"},
		"no":             {"false", false, true, "the data stays"},
		"yes":            {"true", false, false, "instard teardown -yes -config "},
		"yes, but stuck": {"true", true, true, "not everything could be ended"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			m.dpkg("-i", m.deb)
			m.write(filepath.Join(m.root, "var/lib/instar/drivers.json"), "{}")
			if c.stuck {
				m.write(filepath.Join(m.root, "var/lib/instar/stuck"), "")
			}
			if c.answer != "" {
				m.answer(c.answer)
			}
			if out := m.dpkg("-P", "instar"); !strings.Contains(out, c.says) || m.has("var/lib/instar") != c.want {
				t.Errorf("data is left: %v, want %v, and %q in\n%s", m.has("var/lib/instar"), c.want, c.says, out)
			}
			if m.has("etc/instar") {
				t.Error("the configuration is left")
			}
		})
	}
}

// A machine on which instard never ran has nothing to say, to ask or to keep.
func TestUnusedPackageGoesQuietly(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.dpkg("-i", m.deb)
	if out := m.dpkg("-P", "instar"); strings.Contains(out, "instar: ") {
		t.Errorf("purge says\n%s", out)
	}
	err := filepath.WalkDir(m.root, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.HasPrefix(path, filepath.Join(m.root, "var/lib/dpkg")) &&
			filepath.Dir(path) != filepath.Join(m.root, "etc") {
			t.Errorf("%s is left", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
