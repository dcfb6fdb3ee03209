package ui

import (
	"fmt"
	"net"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/progress"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

// PrintInstances prints a table of instances.
func (u *UI) PrintInstances(items []core.InstanceView) error {
	t := table.New("INSTANCE", "REVISION", "NODE", "STATE", "DESIRED", "ADDRESSES", "AGE", "NOTE")
	for _, v := range items {
		i := &v.Instance
		if v.Unknown {
			t.Row(i.ID, "", i.Node, u.Style.Warn("unknown"), "", addresses(v.Status), "", note(v))
			continue
		}
		t.Row(i.ID, strconv.Itoa(i.Revision), i.Node, phase(u.Style, v), string(i.Desired), addresses(v.Status),
			table.Span(time.Since(i.Created)), note(v))
	}
	if t.Len() == 0 {
		u.Say("no instances\n")
		return nil
	}
	return t.Write(u.Out, u.Style)
}

func addresses(s *core.InstanceStatus) string {
	if s == nil {
		return ""
	}
	out := make([]string, 0, len(s.Addresses))
	for name, a := range s.Addresses {
		out = append(out, name+"="+a)
	}
	sort.Strings(out)
	return strings.Join(out, " ")
}

func note(v core.InstanceView) string {
	switch {
	case v.Status != nil && v.Status.Failure != nil:
		return table.Abbreviate(v.Status.Failure.Message)
	case v.Status != nil && v.Status.Unhealthy != "":
		return table.Abbreviate(v.Status.Unhealthy)
	case v.Status != nil && v.Status.Drift != nil:
		return table.Abbreviate(v.Status.Drift.Message)
	case v.Status != nil && v.Status.Fetch != nil:
		return strings.TrimSpace(progress.Has(*v.Status.Fetch))
	}
	return table.Abbreviate(v.Instance.Reason)
}

// phase names the phase of an instance, in colour.
func phase(s table.Style, v core.InstanceView) string {
	switch {
	case v.Status == nil:
		return s.Warn("placed")
	case v.Status.Shutdown && v.Status.Phase != core.InstanceGone:
		return s.Warn("stopping")
	case v.Status.Phase.Over() && v.Status.Phase != core.InstanceGone:
		return s.Bad(v.Status.Phase.String())
	case v.Status.Phase == core.InstanceRunning && v.Status.Completed:
		return s.Good("completed")
	case v.Status.Phase == core.InstanceRunning && v.Status.Healthy:
		return s.Good("healthy")
	case v.Status.Phase == core.InstanceRunning && v.Status.Unhealthy != "":
		return s.Warn("unhealthy")
	}
	return s.Warn(v.Status.Phase.String())
}

// PrintViolations prints a table of the policies that services violate.
func (u *UI) PrintViolations(items []core.PolicyViolation) error {
	t := table.New("POLICY", "SERVICE", "REVISION", "LEVEL", "SINCE", "EXCEPTION", "REASON")
	for i := range items {
		v := &items[i]
		level := string(v.Level)
		switch {
		case v.Exception != "":
			level = u.Style.Faint(level)
		case v.Level == core.PolicyDenies:
			level = u.Style.Bad(level)
		case v.Level == core.PolicyWarns:
			level = u.Style.Warn(level)
		}
		t.Row(v.Policy, v.Service, table.Number(v.Revision), level, table.Ago(v.Since), v.Exception, table.Clean(v.Message))
	}
	return t.Write(u.Out, u.Style)
}

// RouteAddress is what users type: the route's host name, where it has one, in place of the address that it listens on.
func RouteAddress(host, listen, path string) string {
	if _, port, err := net.SplitHostPort(listen); err == nil && host != "" {
		listen = net.JoinHostPort(host, port)
	}
	return listen + path
}

// Health names the health of a target, in colour.
func (u *UI) Health(t core.Target) string {
	if t.Healthy && t.Reason != "" {
		return u.Style.Warn("healthy, " + table.Clean(t.Reason))
	}
	if t.Healthy {
		return u.Style.Good("healthy")
	}
	return u.Style.Bad(table.Clean(t.Reason))
}

// Capacity formats the resources of a target: "4.0 cores, 8.0 GiB".
func Capacity(r core.Resources) string {
	if r.CPU == 0 && r.Memory == 0 {
		return ""
	}
	return fmt.Sprintf("%.1f cores, %s", float64(r.CPU)/1000, table.Size(r.Memory))
}
