package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// commitMap writes the map of a state to disk, and then to HAProxy's memory. When it returns, every request that the
// old map has routed is included in the counters of its server.
//
// If the map in HAProxy's memory is known, only the lines that differ are changed. Otherwise the whole map is read, and
// replaced in one step if it differs.
func (p plane) commitMap(ctx context.Context, state layout.State) error {
	known := &p.target.known
	if err := p.target.writeIfChanged(layout.MapFile, state.MapText()); err != nil {
		return err
	}
	worker := known.worker
	known.worker = 0 // until it is done
	if worker == p.pid {
		before, after := changedLines(known.routes, state.Routes)
		switch err := p.changeLines(ctx, before, after); {
		case err == nil:
			known.worker, known.routes = p.pid, state.Routes
			return nil
		case !errors.Is(err, errMapDiffers):
			return err
		}
	}
	if err := p.replaceMap(ctx, state.Entries()); err != nil {
		return err
	}
	known.worker, known.routes = p.pid, state.Routes
	return nil
}

// errMapDiffers means that lines cannot be changed one by one, because HAProxy's map is not the expected one, or too
// many lines differ.
var errMapDiffers = errors.New("HAProxy has another map than it was given")

// maxChangedLines is how many lines are changed one by one. Above that, replacing the whole map is faster.
const maxChangedLines = 200

// plainKey matches keys that need no quoting in a command.
var plainKey = regexp.MustCompile(`^[A-Za-z0-9@/:._*\[\]-]+$`)

// changeLines changes single lines of the map. New lines are added before old ones are removed, and one line decides
// where a request goes. So each request goes to a revision that the route had before or has now. While a route's lines
// change, its generation in the map is 0. The line that leads requests to a route comes last, and goes first.
func (p plane) changeLines(ctx context.Context, before, after []socket.Entry) error {
	var begin, change, match, unmatch, remove, end []string
	odd := false
	command := func(verb, key, value string) string {
		odd = odd || !plainKey.MatchString(key)
		return strings.TrimSpace(verb + " map " + p.target.mapFile() + " " + key + " " + value)
	}
	old := make(map[string]string, len(before))
	for _, e := range before {
		old[e.Key] = e.Value
	}
	for _, e := range after {
		value, known := old[e.Key]
		delete(old, e.Key)
		verb := "set"
		if !known {
			verb = "add"
		}
		switch {
		case known && value == e.Value:
		case isMatch(e):
			match = append(match, command(verb, e.Key, e.Value))
		case !layout.IsGeneration(e):
			change = append(change, command(verb, e.Key, e.Value))
		default:
			if known {
				begin = append(begin, command(verb, e.Key, "0"))
			}
			end = append(end, command(verb, e.Key, e.Value))
		}
	}
	for _, e := range before {
		switch _, left := old[e.Key]; {
		case left && isMatch(e):
			unmatch = append(unmatch, command("del", e.Key, ""), syncThreads)
		case left:
			remove = append(remove, command("del", e.Key, ""))
		}
	}
	if odd || len(change)+len(match)+len(unmatch)+len(remove) > maxChangedLines {
		return errMapDiffers
	}
	commands := slices.Concat(begin, change, match, []string{syncThreads}, unmatch, remove, end, []string{syncThreads})
	answers, err := p.ask(ctx, commands...)
	if err != nil {
		return err
	}
	for i, answer := range answers {
		if commands[i] != syncThreads && strings.TrimSpace(answer) != "" {
			return errMapDiffers
		}
	}
	return nil
}

// isMatch reports whether a line gives the requests for a host and a path to a route.
func isMatch(e socket.Entry) bool { return strings.HasPrefix(e.Key, "@") }

// syncThreads is a command for which HAProxy stops all its threads, but no thread while it routes a request. So after
// the answer, the counters of servers include every request that was routed before.
const syncThreads = "show sess 0x1"

// changedLines returns the lines of the routes that differ between two states.
func changedLines(from, to map[string]*layout.Route) (before, after []socket.Entry) {
	for id, r := range from {
		if to[id] != r {
			before = append(before, r.Lines()...)
		}
	}
	for id, r := range to {
		if from[id] != r {
			after = append(after, r.Lines()...)
		}
	}
	return before, after
}

// readMap reads the map from HAProxy.
func (p plane) readMap(ctx context.Context) ([]socket.Entry, error) {
	answers, err := p.ask(ctx, "show map "+p.target.mapFile())
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(answers[0], "Unknown map") {
		return nil, nil
	}
	return socket.Entries(answers[0]), nil
}

// readLines reads single lines of the map, if they exist. The first one is read again at the end, to detect a change in
// between.
func (p plane) readLines(ctx context.Context, wanted []socket.Entry) (found []socket.Entry, err error) {
	wanted = append(slices.Clip(wanted), wanted[0])
	commands := make([]string, len(wanted))
	for i, e := range wanted {
		commands[i] = "get map " + p.target.mapFile() + " " + e.Key
	}
	answers, err := p.ask(ctx, commands...)
	if err != nil {
		return nil, err
	}
	for i, e := range wanted {
		if value, ok := socket.Value(answers[i], e.Key); ok {
			found = append(found, socket.Entry{Key: e.Key, Value: value})
		}
	}
	return found, nil
}

// replaceMap replaces all lines of the map in one step.
func (p plane) replaceMap(ctx context.Context, entries []socket.Entry) error {
	have, err := p.readMap(ctx)
	if err != nil || sameEntries(have, entries) {
		return err
	}
	if p.onForeignMap != nil {
		p.onForeignMap(have)
	}
	file := p.target.mapFile()
	answers, err := p.ask(ctx, "prepare map "+file)
	if err != nil {
		return err
	}
	_, version, ok := strings.Cut(strings.TrimSpace(answers[0]), "New version created: ")
	if !ok {
		if strings.HasPrefix(answers[0], "Unknown map") && len(entries) == 0 {
			return nil // without a frontend there is no map
		}
		return fmt.Errorf("HAProxy cannot prepare a new version of the map %s: %s", file, strings.TrimSpace(answers[0]))
	}
	for len(entries) > 0 {
		var payload strings.Builder
		for ; len(entries) > 0 && (payload.Len() == 0 ||
			payload.Len()+len(entries[0].Key)+len(entries[0].Value) < socket.LineLimit); entries = entries[1:] {
			payload.WriteString(entries[0].Key + " " + entries[0].Value + "\n")
		}
		answer, err := p.master.Send(ctx, p.pid, "add map @"+version+" "+file, payload.String())
		if err != nil {
			return err
		}
		if answer != "" {
			return fmt.Errorf("HAProxy refuses entries of the map %s: %s", file, strings.TrimSpace(answer))
		}
	}
	answers, err = p.ask(ctx, "commit map @"+version+" "+file, syncThreads)
	if err != nil {
		return err
	}
	if answers[0] != "" {
		return fmt.Errorf("HAProxy does not commit the map %s: %s", file, strings.TrimSpace(answers[0]))
	}
	return nil
}

func sameEntries(a, b []socket.Entry) bool {
	compare := func(a, b socket.Entry) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.Value, b.Value))
	}
	a, b = slices.Clone(a), slices.Clone(b)
	slices.SortFunc(a, compare)
	slices.SortFunc(b, compare)
	return slices.Equal(a, b)
}
