package volumes

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Some programs keep their data under their host name, which is the id of the container unless one is set.
// `docker compose down` removes that container, so the node remembers what a plan has seen.

// findHostname answers a query with FindsHostname.
func (v *Config) findHostname(
	ctx context.Context, view *state.View, driver sdk.Compute, q volumedir.Query,
) (none volumedir.Outside, _ error) {
	if q.Instance != "" {
		seen, err := driver.Inspect(ctx, q.Instance)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			return none, nil
		}
		return volumedir.Outside{Hostname: seen.Hostname}, err
	}

	if err := core.CheckName("service", q.Service); err != nil || v.Dir == "" {
		return none, err
	}
	record := filepath.Join(v.Dir+".hostnames", q.Service)
	last, _ := os.ReadFile(record) // most services have none
	answer := volumedir.Outside{LastHostname: string(last)}

	if q.Volume.Source == "" {
		if q.Volume.From == "" { // the caller may lack the right to the owner
			vol, _ := state.Volumes.Get(view, q.Volume.ID(q.Service))
			answer.Hostname = hostnameInFiles(volumedir.Dir(v.Dir).Volume(vol.Service, vol.Name, vol.Number))
		}
		return answer, nil
	}

	found, err := FindOutside(ctx, driver, q)
	if err != nil || found.Source == "" {
		return none, err
	}
	for _, w := range found.Writers {
		if isPredecessor(w, q) && strings.HasSuffix("-"+q.Service, "-"+asName(w.Service)) {
			if err := os.MkdirAll(filepath.Dir(record), 0o700); err != nil {
				return none, err
			}
			return volumedir.Outside{Hostname: w.Hostname}, durable.WriteFile(record, []byte(w.Hostname), 0o600)
		}
	}

	if v.CheckDeclared(q.Service, []core.VolumeSpec{{Name: q.Volume.Name, Source: found.Source}}) == nil {
		answer.Hostname = hostnameInFiles(found.Dir)
	}
	return answer, nil
}

// nodeNameRE matches the directory of an Erlang node in a container, such as that of RabbitMQ, EMQX or ejabberd.
var nodeNameRE = regexp.MustCompile(`^[\w.-]+@([0-9a-f]{12})$`)

// maxSearched bounds the directories that hostnameInFiles reads, and the entries of each.
const maxSearched = 500

// hostnameInFiles returns the host name in the newest such directory near the top of some data; empty: there is none.
func hostnameInFiles(root string) (name string) {
	var newest time.Time
	queue := []string{root}
	for i := 0; i < min(len(queue), maxSearched) && name == ""; i++ {
		entries, _ := readSome(queue[i], maxSearched) // the plan refuses an original that cannot be read
		for _, entry := range entries {
			if !entry.IsDir() {
				continue
			}
			queue = append(queue, filepath.Join(queue[i], entry.Name()))

			m := nodeNameRE.FindStringSubmatch(entry.Name())
			if m == nil {
				continue
			}
			if info, err := entry.Info(); err == nil && info.ModTime().After(newest) {
				name, newest = m[1], info.ModTime()
			}
		}
	}
	return name
}
