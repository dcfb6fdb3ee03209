package docker

import (
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// A logging driver has the engine's permissions: with a path in an option, a service could read or write any file of
// the machine, or send data to a socket, such as the engine's own. So services may use only options without paths, and
// those that the target allows.

// plainLogOptions cannot contain paths of files or sockets.
var plainLogOptions = setOf(`
	cache-compress cache-disabled cache-max-file cache-max-size compress env env-regex labels labels-regex
	max-buffer-size max-file max-size mode tag
	awslogs-create-group awslogs-create-stream awslogs-datetime-format awslogs-force-flush-interval-seconds awslogs-format
	awslogs-group awslogs-max-buffered-events awslogs-multiline-pattern awslogs-region awslogs-stream
	fluentd-async fluentd-async-connect fluentd-async-reconnect-interval fluentd-buffer-limit fluentd-max-retries
	fluentd-request-ack fluentd-retry-wait fluentd-sub-second-precision fluentd-write-timeout
	gcp-log-cmd gcp-meta-id gcp-meta-name gcp-meta-zone gcp-project
	gelf-compression-level gelf-compression-type gelf-tcp-max-reconnect gelf-tcp-reconnect-delay
	keep-file loki-batch-size loki-batch-wait loki-external-labels loki-max-backoff loki-min-backoff loki-relabel-config
	loki-retries loki-tenant-id loki-timeout no-file
	splunk-format splunk-gzip splunk-gzip-level splunk-index splunk-insecureskipverify splunk-source splunk-sourcetype
	splunk-token splunk-verify-connection
	syslog-facility syslog-format syslog-tls-skip-verify`)

// addressLogOptions have the address of a log server: in the network, or a socket of the machine.
var addressLogOptions = setOf("awslogs-endpoint fluentd-address gelf-address loki-url splunk-url syslog-address")

// networkSchemes are the allowed schemes of such an address. Without a scheme it is HOST:PORT.
var networkSchemes = setOf("http https tcp tcp+tls tls udp")

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// checkLogOptions refuses options that may contain a path of the machine, unless the target allows them.
func (c targetConfig) checkLogOptions(options map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		switch {
		case plainLogOptions[name], slices.Contains(c.AllowedLogOptions, name):
		case !addressLogOptions[name]:
			return sdk.InvalidConfig("log_options", "the target does not allow %s; %s", name,
				setting.Allow("allowed_log_options", name))
		case !isNetworkAddress(options[name]):
			return sdk.InvalidConfig("log_options",
				"%s: %q is not a valid network address (example: tcp://192.0.2.1:514); to use a socket of the machine, %s",
				name, options[name], setting.Allow("allowed_log_options", name))
		}
	}
	return nil
}

func isNetworkAddress(address string) bool {
	scheme, rest, given := strings.Cut(address, "://")
	if !given {
		return !strings.Contains(address, "/")
	}
	return networkSchemes[strings.ToLower(scheme)] && rest != "" && rest[0] != '/'
}
