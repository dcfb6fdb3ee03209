package contract

import (
	"path"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// Capabilities has patterns for the checks of each capability. It is empty if the suite has none.
var Capabilities = map[sdk.Capability]string{
	sdk.CapTargetRemoval: "process/target-removal target/*",

	sdk.CapLogs:          "logs/*",
	sdk.CapUsage:         "usage/*",
	sdk.CapArtifacts:     "artifact/*",
	sdk.CapContents:      "content/*",
	sdk.CapEvidence:      "evidence/*",
	sdk.CapVersions:      "versions/*",
	sdk.CapCheck:         "check/*",
	sdk.CapCommand:       "command/*",
	sdk.CapSecrets:       "secrets/given secrets/not-kept",
	sdk.CapTerminal:      "terminal/*",
	sdk.CapPipes:         "pipes/*",
	sdk.CapVolumes:       "volume/given volume/writable volume/read-only volume/owner",
	sdk.CapDirect:        "port/direct",
	sdk.CapJoinVolumes:   "volume/joined",
	sdk.CapHosts:         "hosts/*",
	sdk.CapFreeze:        "freeze/*",
	sdk.CapExpandMounts:  "mount/expanded",
	sdk.CapProjects:      "project/*",
	sdk.CapImages:        "image/*",
	sdk.CapFindVolumes:   "volume/found volume/writers",
	sdk.CapExec:          "exec/*",
	sdk.CapHealthCommand: "health/*",
	sdk.CapBeforeStop:    "stop/*",
	sdk.CapUploads:       "upload/*",
	sdk.CapProcesses:     "processes/*",
	sdk.CapContainers:    "containers/*",
	sdk.CapSandbox:       "sandbox/*",
	sdk.CapObstacles:     "obstacle/*",
	sdk.CapReadiness:     "readiness/*",
	sdk.CapEngineVolumes: "", // the suite could not remove the volume again
	sdk.CapGuests:        "", // it changes only what the daemon provides
	sdk.CapLayers:        "", // only the driver knows what an image needs to run
	sdk.CapOrigins:       "", // only the driver can unpack an origin
	sdk.CapRecipes:       "", // it changes only what the daemon says about scans

	sdk.CapHTTP:          "switch/* stream/parts stream/large-body stream/websocket match/host-and-path",
	sdk.CapTCP:           "stream/tcp",
	sdk.CapTLS:           "tls/certificate",
	sdk.CapTLSChallenge:  "tls/challenge",
	sdk.CapHold:          "hold/unknown-route hold/release hold/limit hold/timeout hold/repeated hold/default-timeout",
	sdk.CapLatencies:     "latencies/*",
	sdk.CapOutcomes:      "outcomes/*",
	sdk.CapPrefer:        "prefer/*",
	sdk.CapSticky:        "sticky/*",
	sdk.CapRouteCheck:    "route-check/*",
	sdk.CapWildcardHosts: "match/wildcard",
	sdk.CapAllow:         "guard/allow* guard/spellings",
	sdk.CapRateLimit:     "guard/rate-*",
	sdk.CapBasicAuth:     "guard/basic-auth",
	sdk.CapForwardAuth:   "guard/forward-auth",
	sdk.CapRedirect:      "filter/https filter/redirect",
	sdk.CapExactRedirect: "filter/exact-redirect",
	sdk.CapMaintenance:   "filter/maintenance",
	sdk.CapStripPrefix:   "filter/strip-prefix",
	sdk.CapHeaders:       "filter/headers",
	sdk.CapCompress:      "filter/compress",
	sdk.CapPages:         "filter/pages",
	sdk.CapProxyProtocol: "filter/proxy-protocol",

	sdk.CapWrite: "write/*",
}

// IsCheckOf reports whether a check belongs to a capability.
func IsCheckOf(capability sdk.Capability, check string) bool {
	for pattern := range strings.FieldsSeq(Capabilities[capability]) {
		if matches, _ := path.Match(pattern, check); matches { // the patterns are valid
			return true
		}
	}
	return false
}
