// Package contract says which check of the conformance suites sees which field of the driver protocol, and which checks
// belong to a capability. Package mutant proves the first table, and fails if the protocol has a field that it lacks.
package contract

import "strings"

// Proof is a check that must fail if a sound driver ignores one of some fields.
type Proof struct {
	// Driver is the one whose tests show it: "process", "docker", "proxy", or a kind for the drivers in the tests of
	// sdktest.
	Driver string
	Check  string
	// Fields has words of the form Message.field,field. A field with ? is falsified instead, because its absence is
	// valid.
	Fields string
}

// Proofs has every field that a check sees.
var Proofs = []Proof{
	{"compute", "describe/complete", "DescribeResponse.name,version,kind,scope,doc"},
	{"compute", "describe/complete", "Attribute.name,type,default?,required?,sensitive?,doc"},
	{"compute", "sandbox/declared", "Attribute.in_sandbox,allowed_by?"},
	{"proxy", "guard/undeclared", "DescribeResponse.capabilities"},
	{"docker", "configure/schema", "DescribeResponse.target"},
	{"compute", "create/schema", "DescribeResponse.workload CreateRequest.config"},
	{"process", "describe/before-configure", "CheckTargetRequest.config"},
	{"compute", "configure/unknown-attribute", "ConfigureRequest.config ErrorDetail.attribute"},
	{"compute", "configure/older-generation", "ConfigureRequest.generation"},
	{"compute", "configure/older-generation-after-restart", "ConfigureRequest.state_dir?"},
	{"compute", "inspect/unknown-id", "ErrorDetail.code,message"},
	{"compute", "probe/lost-backend", "ProbeResponse.healthy,reason"},

	{"compute", "resolve/pins", "ResolveRequest.artifact ResolveResponse.artifact Artifact.source,digest"},
	{"compute", "resolve/wrong-checksum", "Artifact.checksum"},
	{"process", "resolve/source-rule", "ResolveRequest.rule? SourceRule.private,public,held?"},
	{"compute", "resolve/source-rule", "ResolveResponse.ruled?"},
	{"compute", "fetch/idempotent", "FetchResponse.done?"},
	{"compute", "fetch/other-digest", "FetchRequest.artifact"},
	{"compute", "prune/keeps-listed", "PruneRequest.keep PruneResponse.freed?"},
	{"compute", "artifact/export-import", "ExportArtifactRequest.digest ExportArtifactResponse.data"},
	{"compute", "artifact/export-import", "ImportArtifactRequest.digest,data"},
	{"compute", "evidence/attached", "FindEvidenceRequest.artifact,kinds"},
	{"compute", "evidence/attached", "FindEvidenceResponse.kind,type,data,signature,digest"},
	{"process", "evidence/source-rule", "FindEvidenceRequest.rule"},
	{"compute", "versions/missing-source", "ListVersionsRequest.source"},
	{"compute", "versions/listed", "ListVersionsResponse.versions"},
	{"compute", "image/described", "DescribeImageRequest.artifact"},
	{"docker", "image/declarations", "DescribeImageResponse.tcp_ports,udp_ports,volumes,entrypoint,command,health"},
	{"docker", "image/declarations", "ImageHealth.interval,timeout,start_period,retries"},

	{"compute", "create/running", "CreateRequest.id,ports Port.name CreateResponse.instance"},
	{"compute", "create/running", "Instance.id,state,addresses,created"},
	{"compute", "inspect/labels", "CreateRequest.service,revision Instance.cluster,service,revision,revision_digest"},
	{"compute", "inspect/fresh", "InspectRequest.id InspectResponse.instance"},
	{"compute", "inspect/fresh", "Instance.waits_for?,loopback_ports? Drift.urgent?,stopping?"},
	{"compute", "list/by-cluster", "ListRequest.cluster ListResponse.instances"},
	{"compute", "list/by-cluster", "CreateRequest.cluster,generation Instance.generation"},
	{"compute", "list/other-cluster", "ConfigureRequest.cluster"},
	{"compute", "create/other-revision", "CreateRequest.revision_digest"},
	{"process", "prune/keeps-used", "CreateRequest.artifact"},
	{"compute", "check/schema", "CheckWorkloadRequest.spec"},
	{"compute", "fingerprint/stable", "Instance.fingerprint"},
	{"compute", "fingerprint/drift", "Instance.drift? Drift.changes,since?"},
	{"compute", "watch/present-state", "WatchResponse.instance"},
	{"compute", "destroy/leaves-nothing", "DestroyRequest.id"},
	{"compute", "destroy/stubborn", "DestroyRequest.grace?"},
	{"compute", "destroy/exited", "Instance.exit Exit.message,at?"},
	{"process", "exit/status", "Exit.code,signal?,oom?,interrupted?"},
	{"compute", "obstacle/none", "FindObstacleResponse.obstacle?"},
	{"compute", "readiness/failing", "Readiness.ready?,reason"},

	{"compute", "env/unchanged", "CreateRequest.env"},
	{"process", "env/standard", "Port.number Instance.hostname?"},
	{"compute", "command/replaces", "CreateRequest.command"},
	{"compute", "secrets/given", "CreateRequest.secrets"},
	{"process", "secrets/not-kept", "Mount.secret"},
	{"compute", "mount/unchanged", "CreateRequest.mounts Mount.path,data"},
	{"compute", "mount/expanded", "Mount.expand"},
	{"process", "mount/mode", "Mount.mode"},
	{"compute", "volume/given", "CreateRequest.volumes Volume.source"},
	{"docker", "volume/writable", "Volume.path?"},
	{"docker", "volume/read-only", "Volume.read_only"},
	{"process", "volume/owner", "Volume.own"},
	{"compute", "volume/found", "FindVolumeRequest.source FindVolumeResponse.source,dir?"},
	{"docker", "volume/writers", "FindVolumeResponse.writers VolumeWriter.name,running,project?,service?,hostname?"},
	{"docker", "port/direct", "Port.direct"},
	{"compute", "hosts/given", "CreateRequest.hosts"},
	{"compute", "project/closed", "CreateRequest.project Instance.ip"},
	{"docker", "resources/memory", "CreateRequest.resources Resources.memory"},
	{"docker", "resources/cpu", "Resources.cpu"},
	{"docker", "freeze/cgroup", "Instance.cgroup?"},

	{"compute", "logs/in-order", "LogsRequest.id,tail LogsResponse.time?,stream,text"},
	{"compute", "logs/follow-ends", "LogsRequest.follow"},
	{"compute", "usage/grows", "UsageResponse.samples UsageSample.id,at,memory,no_memory?"},
	{"compute", "usage/interval", "UsageRequest.interval"},
	{"process", "usage/units", "UsageSample.cpu_nanos"},
	{"compute", "terminal/attach", "CreateRequest.terminal AttachRequest.id"},
	{"process", "terminal/input", "AttachRequest.data,rows,columns AttachResponse.data"},
	{"compute", "health/command", "RunHealthCommandRequest.spec RunHealthCommandResponse.failure"},
	{"process", "health/output", "RunHealthCommandRequest.timeout RunHealthCommandResponse.output"},
	{"compute", "exec/status", "ExecRequest.id ExecResponse.exited,code"},
	{"docker", "exec/streams", "ExecRequest.command,data,end ExecResponse.data,stderr"},
	{"process", "pipes/streams", "CreateRequest.pipes ExecRequest.attach"},
	{"docker", "exec/terminal", "ExecRequest.terminal,rows,columns"},
	{"docker", "exec/user", "ExecRequest.user"},

	{"traffic", "apply/observed", "ApplyRequest.route Route.id ObserveRequest.route ListRoutesResponse.routes"},
	{"traffic", "apply/observed", "ObserveResponse.route,listening PoolObservation.revision,weight,preview"},
	{"traffic", "apply/whole-state", "Route.pools Pool.endpoints ObserveResponse.pools PoolObservation.endpoints"},
	{"traffic", "apply/many-endpoints", "Endpoint.id,address EndpointObservation.id,address"},
	{"traffic", "apply/older-generation", "Route.generation ObserveResponse.generation"},
	{"traffic", "apply/schema", "Route.config"},
	{"traffic", "route-check/harmless", "CheckRouteRequest.route"},
	{"traffic", "match/host-and-path", "Route.listen,host,path"},
	{"traffic", "stream/tcp", "Route.protocol"},
	{"proxy", "stream/drain-deadline", "Route.drain?"},
	{"traffic", "switch/weights", "Pool.weight"},
	{"proxy", "prefer/fallback", "Pool.preferred"},
	{"traffic", "preview/header", "Pool.revision,preview"},
	{"traffic", "switch/in-flight", "ObserveResponse.draining EndpointObservation.in_flight"},
	{"traffic", "observe/counts", "EndpointObservation.latency Latency.p50,p90,p99,max,count"},
	{"traffic", "observe/errors", "EndpointObservation.requests,errors"},
	{"traffic", "observe/down", "EndpointObservation.state"},
	{"traffic", "observe/fresh", "ObserveResponse.drift? EndpointObservation.reason?"},
	{"proxy", "observe/unserved", "ObserveResponse.unserved"},
	{"proxy", "outcomes/answers", "EndpointObservation.outcomes Outcomes.served,declined,failed"},
	{"proxy", "outcomes/open", "Outcomes.waiting"},
	{"proxy", "outcomes/clients-leave", "Outcomes.abandoned,cancelled,recent?"},
	{"proxy", "outcomes/own", "ObserveResponse.outcomes"},
	{"traffic", "latencies/counts", "CountLatenciesRequest.route CountLatenciesResponse.endpoints"},
	{"traffic", "latencies/counts", "EndpointLatencies.id,address,counts LatencyCount.up_to,requests"},
	{"traffic", "remove/older-apply", "RemoveRequest.route,generation"},
	{"traffic", "remove/drain-deadline", "RemoveRequest.drain?"},
	{"traffic", "hold/release", "HoldRequest.route ReleaseRequest.route ObserveResponse.held"},
	{"traffic", "hold/limit", "HoldRequest.requests"},
	{"proxy", "hold/timeout", "HoldRequest.timeout"},
	{"traffic", "sticky/cookie", "Route.sticky Sticky.revision,max_age"},
	{"proxy", "tls/certificate", "Route.tls TLS.certificate_file,key_file"},

	{"proxy", "guard/allow", "Route.filters Filters.allow"},
	{"proxy", "guard/rate-limit", "Filters.rate_limit RateLimit.requests"},
	{"proxy", "guard/rate-period", "RateLimit.per?"},
	{"proxy", "guard/basic-auth", "Filters.basic_auth BasicAuth.users_file,realm"},
	{"proxy", "guard/forward-auth", "Filters.forward_auth ForwardAuth.url,copy_headers"},
	{"proxy", "filter/https", "Filters.https_port"},
	{"proxy", "filter/redirect", "Filters.redirects Redirect.path,to,status"},
	{"proxy", "filter/exact-redirect", "Redirect.exact"},
	{"proxy", "filter/maintenance", "Filters.maintenance Pages.maintenance"},
	{"proxy", "filter/strip-prefix", "Filters.strip_prefix"},
	{"proxy", "filter/headers", "Filters.request_headers,response_headers"},
	{"proxy", "filter/compress", "Filters.compress"},
	{"proxy", "filter/pages", "Filters.pages Pages.bad_gateway,unavailable"},
	{"proxy", "filter/proxy-protocol", "Filters.proxy_protocol"},

	{"metrics", "query/window", "QueryRequest.text,window QueryResponse.series Series.samples Sample.at"},
	{"metrics", "query/time", "QueryRequest.at"},
	{"metrics", "query/no-data", "QueryResponse.status"},
	{"metrics", "query/value", "Sample.value"},
	{"metrics", "query/step", "QueryRequest.step"},
	{"metrics", "query/instance", "QueryRequest.instance_label Series.instance"},
	{"metrics", "write/stored", "WriteRequest.series Series.labels"},
}

// Unseen has the fields that no check sees, with the reason.
var Unseen = []struct{ Fields, Reason string }{
	{
		"DescribeResponse.guide ResolveResponse.warnings CheckRouteResponse.warnings Drift.unknown",
		"any text for people is valid, and so is none",
	},
	{"ErrorDetail.retry_after FetchResponse.total", "it is an optional estimate"},
	{"ProbeResponse.attributes,capacity Instance.zone", "it is optional, and only the driver knows the right value"},
	{
		"ConfigureRequest.target,node CreateRequest.grace,overlaps LogsRequest.whole_lines Pool.direct",
		"the contract lets a driver ignore it",
	},
	{"CreateRequest.checks Instance.readiness Readiness.checked", "a driver may leave the checks to the daemon"},
	{
		"HealthCheck.type,port,path,headers,status,interval,timeout,failures",
		"it needs a server in the instance whose answers the suite controls",
	},
	{"ExportArtifactRequest.content", "a driver may send the same bytes with it and without it"},
	{"CreateRequest.dns", "an engine may hide it behind a forwarder, and the suite cannot listen at port 53"},
	{"Volume.managed", "it has an effect only on a machine with SELinux"},
	{"FindVolumeRequest.project,service,path", "the suite cannot create a container of Compose"},
	{"FindObstacleRequest.spec", "a driver need not find any obstacle"},
	{"RouteDrift.changes,since", "the suite cannot change a route without the driver"},
}

// Split returns each field of a list as Message.field.
func Split(list string) (fields []string) {
	for word := range strings.FieldsSeq(list) {
		message, names, _ := strings.Cut(word, ".")
		for name := range strings.SplitSeq(names, ",") {
			fields = append(fields, message+"."+name)
		}
	}
	return fields
}

// FieldsOf returns the fields that a check is responsible for.
func FieldsOf(check string) (fields []string) {
	for _, p := range Proofs {
		if p.Check == check {
			fields = append(fields, Split(strings.ReplaceAll(p.Fields, "?", ""))...)
		}
	}
	return fields
}
