package nodeconfig

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core/spec"
)

// OutputLimits bound the output of instances that a node keeps.
type OutputLimits struct {
	Size     int64
	Age      time.Duration
	Disabled bool
}

// OutputReceiver gets a copy of the output of instances.
type OutputReceiver struct{ Scheme, Address, Root string }

// decodeOutput reads what happens to the output of instances.
func (c *Config) decodeOutput(block *outputBlock) (diags hcl.Diagnostics) {
	c.OutputLimits = OutputLimits{Size: 1 << 30, Age: 7 * 24 * time.Hour}
	if block == nil {
		return nil
	}
	wrong := func(format string, args ...any) {
		diags = append(diags, problem(block.Range, "Invalid output block", fmt.Sprintf(format, args...)))
	}
	c.OutputLimits.Disabled = block.MaxSize == "0"
	if block.MaxSize != "" && !c.OutputLimits.Disabled {
		size, err := spec.ParseBytes(block.MaxSize)
		if err != nil || size < 1<<20 {
			wrong(`max_size must be "0" or at least "1MiB" (example: "5GiB"), not %q.`, block.MaxSize)
		}
		c.OutputLimits.Size = size
	}
	if block.MaxAge != "" {
		age, err := spec.ParseDuration(block.MaxAge)
		if err != nil || age < time.Hour {
			wrong(`max_age must be at least "1h" (example: "30d"), not %q.`, block.MaxAge)
		}
		c.OutputLimits.Age = age
	}
	if block.Forward != "" {
		receiver, err := parseReceiver(block.Forward)
		if err != nil {
			wrong("forward: %v.", err)
			return diags
		}
		receiver.Root, c.OutputReceiver = block.Root, receiver
	}
	if block.Root != "" && (c.OutputReceiver == nil || c.OutputReceiver.Scheme != "tls" || !filepath.IsAbs(block.Root)) {
		wrong(`root must be a full path, and needs forward = "tls://HOST:PORT".`)
	}
	return diags
}

// parseReceiver reads an address such as "journal" or "tcp://logs.example.com:514".
func parseReceiver(text string) (*OutputReceiver, error) {
	if text == "journal" {
		return &OutputReceiver{Scheme: text, Address: "/run/systemd/journal/socket"}, nil
	}
	if u, err := url.Parse(text); err == nil && u.User == nil && u.RawQuery == "" {
		if (u.Scheme == "journal" || u.Scheme == "unix") && u.Host == "" && u.Path != "" {
			return &OutputReceiver{Scheme: u.Scheme, Address: u.Path}, nil
		}
		usual, isKnown := map[string]string{"udp": "514", "tcp": "514", "tls": "6514"}[u.Scheme]
		port := cmp.Or(u.Port(), usual)
		if n, err := strconv.ParseUint(port, 10, 16); isKnown && err == nil && n > 0 && u.Hostname() != "" && u.Path == "" {
			return &OutputReceiver{Scheme: u.Scheme, Address: net.JoinHostPort(u.Hostname(), port)}, nil
		}
	}
	return nil, fmt.Errorf(`%q is neither "journal" nor the address of a syslog server `+
		"(tls://HOST:PORT, tcp://HOST:PORT, udp://HOST:PORT or unix:///PATH)", text)
}
