package observe

import (
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// isSearch reports whether the flags of `instar logs` ask for the output that the nodes keep.
func isSearch(c *cli.Context) bool {
	switch {
	case c.Bool("f") || c.Bool("ended"):
		return false
	case c.Bool("all") || slices.ContainsFunc([]string{"until", "grep", "revision"}, c.IsSet):
		return true
	}
	// Scripts rely on -since with -tail giving the last lines of each current instance.
	return c.IsSet("since") && c.Int("tail") == 0
}

// logFilter reads the flags that select lines.
func logFilter(c *cli.Context) (filter core.LogSearch, err error) {
	for _, pair := range [][2]string{
		{"f", "ended"}, {"f", "until"}, {"f", "revision"}, {"f", "all"}, {"ended", "revision"}, {"ended", "all"},
	} {
		if c.Bool(pair[0]) && c.IsSet(pair[1]) && c.String(pair[1]) != "false" {
			return filter, ui.Usage("-%s does not work with -%s", pair[0], pair[1])
		}
	}
	filter = core.LogSearch{Text: c.String("grep"), Revision: c.Int("revision"), Tail: c.Int("tail")}
	if d, invalid := time.ParseDuration(c.String("since")); invalid != nil || d > 0 { // -since 0 means all
		filter.Since, err = ui.ParseTime(c.String("since"), time.Local)
		if err != nil {
			return filter, err
		}
	}
	filter.Until, err = ui.ParseDayOrTime(c.String("until"), time.Local, true)
	if !filter.Until.IsZero() && filter.Until.Before(filter.Since) {
		return filter, ui.Usage("the period is empty: -since %s -until %s", c.String("since"), c.String("until")).
			WithHint("a duration counts back from now, as in -since 2d -until 1d")
	}
	return filter, err
}

// search prints the kept lines of a service or an instance.
func (r *logReader) search(name string) error {
	search := r.filter
	search.Service, search.Instance = r.resolve(name)
	if search.Service == "" {
		return r.read(name)
	}
	r.isNamed = search.Instance == "" && (r.IsTerminal || r.hasSeveralInstances(name))
	for entry, err := range r.api.SearchLogs(r.c.Context, search) {
		switch {
		case core.IsNotFound(err) && search.Revision == 0:
			r.SayErr("this version of instard cannot search the output of ended instances\n")
			return r.read(name)
		case err != nil:
			return err
		case entry.Missing != "":
			r.SayErr("lines of node %s may be missing: %s\n", entry.Node, entry.Missing)
		default:
			if err := r.print(entry); err != nil {
				return err
			}
		}
	}
	if !r.hasRead && r.IsTerminal {
		r.SayErr("no line of %s matches\n", name)
	}
	return nil
}

// hasSeveralInstances decides whether lines in a pipe begin with their instance, as it does without a search.
func (r *logReader) hasSeveralInstances(service string) bool {
	page, err := r.api.Instances(r.c.Context, client.List{Service: service, Limit: 2})
	return err != nil || len(page.Items) != 1
}

// resolve finds what a name means, also after its deletion. It returns no service if the nodes keep nothing of it, or
// after an error, which the caller meets again when it reads the current output.
func (r *logReader) resolve(name string) (service, instance string) {
	ctx := r.c.Context
	if view, err := r.api.Instance(ctx, name, 0); err == nil {
		if view.Instance.Run != "" {
			return "", ""
		}
		return view.Instance.Service, name
	}
	if _, err := r.api.Service(ctx, name, 0); err == nil || client.IsEnsemble(err) || r.hasKept(name, "") {
		return name, ""
	}
	if at := strings.LastIndex(name, "-"); at > 0 && r.hasKept(name[:at], name) {
		return name[:at], name
	}
	return "", ""
}

func (r *logReader) hasKept(service, instance string) bool {
	for entry, err := range r.api.SearchLogs(r.c.Context, core.LogSearch{Service: service, Instance: instance, Tail: 1}) {
		if err == nil && entry.Instance != "" {
			return true
		}
	}
	return false
}
