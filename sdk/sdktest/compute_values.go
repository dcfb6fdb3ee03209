package sdktest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

var computeValues = []computeCheck{
	{"env/any-text", "the environment may contain any text", func(c *computeRun) {
		spec := c.spec()
		spec.Env = map[string]string{
			"UNICODE": "żółć 日本語 🦀", "QUOTES": `"'\` + "`$(exit 1)", "LINES": "a\nb", "EMPTY": "",
			"LONG": strings.Repeat("x", 64<<10), "SELF": "${instance.id}", "LITERAL": "$${HOME}",
		}
		if i := c.create(spec); i.State != sdk.StateRunning {
			c.Errorf("state is %q, want running; exit %+v", i.State, i.Exit)
		}
	}},
	{"env/unknown-placeholder", "an unknown placeholder is InvalidConfig and leaves nothing", func(c *computeRun) {
		spec := c.spec()
		spec.Env = map[string]string{"BROKEN": "${port.no_such_port}"}
		_, err := c.Driver.Create(c.Context(), spec)
		wantCode(c, err, sdk.CodeInvalidConfig, "Create with an unknown placeholder")
		var e *sdk.Error
		if errors.As(err, &e) && !strings.HasPrefix(e.Attribute, "env") {
			c.Errorf("the error %q is about attribute %q, want env.BROKEN", err, e.Attribute)
		}
		c.nothingOf(spec.ID)
	}},
	{
		"env/unchanged", "the instance gets its environment unchanged, except for replaced placeholders",
		func(c *computeRun) {
			c.needsShows()
			lines := []string{
				"żółć 日本語 🦀", `"'\` + "`$(exit 1) $HOME", "", "\ttabs\tand  spaces ", strings.Repeat("long", 8<<10),
			}
			spec := c.spec()
			spec.Config = c.Shows
			spec.Env = map[string]string{"CONFORMANCE": strings.Join(lines, "\n") + "\n${instance.id} $${HOME}"}
			c.create(spec)
			c.shows(spec.ID, append(lines, spec.ID+" ${HOME}"))
		},
	},
	{"mount/unchanged", "the instance gets mounted files unchanged", func(c *computeRun) {
		c.needsShows()
		c.needs(c.Mounts, "mounts")
		lines := []string{"first", "żółć 日本語 🦀", "${instance.id} stays as it is", "", "the last"}
		spec := c.spec()
		spec.Config = c.Shows
		spec.Env = map[string]string{"CONFORMANCE": "first"}
		spec.Mounts = []sdk.Mount{{Path: "conformance/data.txt", Data: []byte(strings.Join(lines[1:], "\n") + "\n")}}
		c.create(spec)
		c.shows(spec.ID, lines)
	}},
	{"mount/expanded", "placeholders are replaced in mounted files that ask for it", func(c *computeRun) {
		c.needsCapability(sdk.CapExpandMounts)
		c.needsShows()
		spec := c.spec()
		spec.Config = c.Shows
		spec.Env = map[string]string{"CONFORMANCE": "first"}
		spec.Mounts = []sdk.Mount{{Path: "conformance/data.txt", Data: []byte("${instance.id} $${HOME}\n"), Expand: true}}
		c.create(spec)
		c.shows(spec.ID, []string{"first", spec.ID + " ${HOME}"})
	}},
	{
		"volume/given", "the instance has the directory of its volume, and the files in it are kept after Destroy",
		func(c *computeRun) {
			c.needsCapability(sdk.CapVolumes)
			c.needsShows()
			dir := c.directory("data.txt", "second\nthe last\n")
			spec := c.spec()
			spec.Config = c.Shows
			spec.Env = map[string]string{"CONFORMANCE": "first"}
			spec.Volumes = []sdk.Volume{{Path: "conformance", Source: dir}}
			c.create(spec)
			c.shows(spec.ID, []string{"first", "second", "the last"})
			c.destroy(spec.ID)
			if data, err := os.ReadFile(filepath.Join(dir, "data.txt")); err != nil || string(data) != "second\nthe last\n" {
				// the check's own
				c.Errorf("after Destroy the volume has %q, %v", data, err)
			}
		},
	},
	{"volume/joined", "a second instance reads the own volume of a running one, whose owner stays", func(c *computeRun) {
		c.needsCapability(sdk.CapJoinVolumes)
		c.needsShows()
		dir := c.directory("data.txt", "second\n")
		start := func(config []byte) string {
			spec := c.spec()
			spec.Config, spec.Env = config, map[string]string{"CONFORMANCE": "first"}
			spec.Volumes = []sdk.Volume{{Path: "conformance", Source: dir, Own: true, Managed: true}}
			return c.create(spec).ID
		}

		first := start(c.spec().Config)
		owner := durable.Owner(dir)
		second := start(c.Shows)
		c.shows(second, []string{"first", "second"})
		c.destroy(second)
		if now := durable.Owner(dir); now != owner {
			c.Errorf("the owner of the volume has changed from %d to %d", owner, now)
		}
		if seen, err := c.Driver.Inspect(c.Context(), first); err != nil || seen.State != sdk.StateRunning {
			c.Errorf("the first instance is %q after the end of the second one: %v", seen.State, err)
		}
	}},
	{"mount/stays-inside", "a mount cannot have a path outside the instance", func(c *computeRun) {
		c.needs(c.Mounts, "mounts")
		for _, path := range []string{"../outside", "/etc/outside", "a/../../outside", ""} {
			spec := c.spec()
			spec.Mounts = []sdk.Mount{{Path: path, Data: []byte("x")}}
			_, err := c.Driver.Create(c.Context(), spec)
			wantCode(c, err, sdk.CodeInvalidConfig, "Create with mount path %q", path)
		}
		spec := c.spec()
		spec.Mounts = []sdk.Mount{{Path: "etc/conformance/größe.conf", Data: []byte(strings.Repeat("y", 1<<20))}}
		if i := c.create(spec); i.State != sdk.StateRunning {
			c.Errorf("state is %q, want running; exit %+v", i.State, i.Exit)
		}
	}},
}

// directory creates a directory with one file that every user of this machine can read.
func (c *computeRun) directory(name, text string) string {
	c.Helper()
	dir, err := os.MkdirTemp("", "instar-volume-")
	if err == nil {
		c.Cleanup(func() { _ = os.RemoveAll(dir) }) // only the check's own
		dir, err = filepath.EvalSymlinks(dir)
	}
	// the instance is another user
	err = errors.Join(err, os.Chmod(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	if err != nil {
		c.Fatalf("%v", err)
	}
	return dir
}

func (c *computeRun) needsShows() {
	c.Helper()
	c.needs(c.Shows != nil, "Shows")
	if c.Written == nil {
		c.needsCapability(sdk.CapLogs)
	}
}

// written returns what an instance has written to stdout, from the driver's Logs if it declares them.
func (c *computeRun) written(id string) []string {
	c.Helper()
	if c.declares(sdk.CapLogs) {
		return c.output(id, "stdout")
	}
	text := strings.TrimSuffix(c.Written(c, c.running(id)), "\n")
	if text == "" {
		return nil
	}
	return strings.Split(text, "\n")
}

// shows checks the lines that an instance writes.
func (c *computeRun) shows(id string, want []string) {
	c.Helper()
	var got []string
	eventually(c, c.patience(), "the instance has written its lines", func() bool {
		got = c.written(id)
		return len(got) >= len(want)
	})
	if slices.Equal(got, want) {
		return
	}
	for n := range want {
		if got[n] != want[n] {
			c.Errorf("line %d of the instance is %.200q (%d bytes), want %.200q (%d bytes)",
				n+1, got[n], len(got[n]), want[n], len(want[n]))
		}
	}
	if len(got) > len(want) {
		c.Errorf("the instance has %d lines, want %d", len(got), len(want))
	}
}
