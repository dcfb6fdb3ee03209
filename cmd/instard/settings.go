package main

import (
	"encoding/json"
	"os"
	"reflect"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// settingsOf returns all that configures the daemon: its files, its flags and its environment.
func settingsOf(c *cli.Context, file *nodeconfig.Config) nodesettings.Values {
	values := file.Settings()
	add := func(source, name string, value any) {
		data, _ := json.Marshal(value) // texts and switches
		values[source+"."+name] = nodesettings.Value{Name: name, JSON: data}
	}

	for _, flag := range c.App.Flags {
		name := flag.Names()[0]
		if !c.IsSet(name) {
			continue
		}
		if _, isList := flag.(*cli.StringSliceFlag); isList {
			add("flag", name, c.StringSlice(name))
		} else {
			add("flag", name, c.Value(name))
		}
	}

	if group := os.Getenv(envSocketGroup); group != "" {
		add("environment", envSocketGroup, group)
	}
	return values
}

// isEdited reports whether the next start would get other settings from a path, or fail. Comments do not count.
func isEdited(path string, running *nodeconfig.Config) bool {
	if info, err := os.Stat(path); path == "" || err == nil && !info.IsDir() && !info.Mode().IsRegular() {
		return false // a pipe can be read only once
	}
	if running.IsAt(path) {
		return false
	}

	file, err := nodeconfig.Load(path)
	return err != nil || !reflect.DeepEqual(file.Settings(), running.Settings())
}
