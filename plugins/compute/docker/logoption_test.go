package docker_test

import (
	"testing"

	"github.com/instarhq/instar/plugins/compute/docker"
	"github.com/instarhq/instar/sdk"
)

// TestLogOptions checks that services can set log options, except those that let root read or write files of the
// machine.
func TestLogOptions(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		option, value string
		allowed       []string
		want          sdk.Code
	}{
		{"max-size", "10m", nil, ""},
		{"tag", "/var/log/x", nil, ""},
		{"syslog-address", "tcp+tls://192.0.2.1:6514", nil, ""},
		{"fluentd-address", "logs.example:24224", nil, ""},
		{"gelf-address", "udp://192.0.2.1:12201", nil, ""},
		{"syslog-address", "unix:///var/run/docker.sock", nil, sdk.CodeInvalidConfig},
		{"syslog-address", "unixgram:///dev/log", nil, sdk.CodeInvalidConfig},
		{"fluentd-address", "UNIX:///run/fluent.sock", nil, sdk.CodeInvalidConfig},
		{"fluentd-address", "/run/fluent.sock", nil, sdk.CodeInvalidConfig},
		{"syslog-tls-key", "/etc/ssl/private/node.key", nil, sdk.CodeInvalidConfig},
		{"splunk-capath", "/etc/shadow", nil, sdk.CodeInvalidConfig},
		{"path", "/etc/cron.d/x", nil, sdk.CodeInvalidConfig}, // Podman's
		{"no-such", "x", nil, sdk.CodeInvalidConfig},
		{"syslog-address", "unixgram:///dev/log", []string{"syslog-address"}, ""},
		{"syslog-tls-ca-cert", "/etc/ssl/ca.pem", []string{"syslog-tls-ca-cert"}, ""},
	} {
		err := docker.CheckLogOptions(test.allowed, map[string]string{test.option: test.value})
		if sdk.CodeOf(err) != test.want {
			t.Errorf("%s = %s, allowed %q: %v, want code %q", test.option, test.value, test.allowed, err, test.want)
		}
	}
}
