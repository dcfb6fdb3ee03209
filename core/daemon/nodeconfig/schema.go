package nodeconfig

// The types of this file are the blocks of a configuration. The comments of their fields are the text of
// docs/reference/configuration.md, in Markdown. A test compares each sentence "Default: `VALUE`." with what Load does.

//go:generate go test -run TestReferenceIsCurrent . -update

import (
	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

// root is the whole configuration.
type root struct {
	// The directory with [all data of the node](../operation/operating.md#files-on-disk). instard creates it. Required,
	// unless the flag `-data-dir` is given.
	DataDir string `hcl:"data_dir,optional"`
	// Directories with [drivers](drivers.md#which-drivers-run). They are searched before `plugins` in the data
	// directory, and the directory of instard.
	PluginDirs []string `hcl:"plugin_dirs,optional"`
	// The name of the cluster. The node refuses to start in, or to join, a cluster with another name. Without it, a
	// standalone node uses `dev`, and `instar cluster init` uses `main`.
	Cluster string `hcl:"cluster,optional"`

	// The name and the labels of this node.
	Node *nodeBlock `hcl:"node,block"`
	// Makes the node a member of [a cluster](../operation/cluster.md#setup). Without this block, the node is standalone.
	Member *clusterBlock `hcl:"cluster,block"`
	// Where the node serves [the API](api.md) and the console.
	API *apiBlock `hcl:"api,block"`
	// [The proxy and the CA](../operation/proxy.md) with which instard, its drivers and its programs reach servers outside
	// the cluster.
	Outbound *outboundBlock `hcl:"outbound,block"`
	// [Single sign-on](../operation/sign-in.md) with OpenID Connect. Every voter needs the same block.
	SSO *ssoBlock `hcl:"sso,block"`
	// [Metrics of instard](../operation/observability.md) for Prometheus.
	Telemetry *telemetryBlock `hcl:"telemetry,block"`
	// How `instar patch run -nodes` [updates this machine](../operation/patching.md#the-machines-of-the-nodes).
	Maintenance *maintenanceBlock `hcl:"maintenance,block"`
	// How a patch [derives artifacts](../operation/derived-images.md) of a compute driver. Every voter needs the same
	// blocks.
	Derive []deriveBlock `hcl:"derive,block"`
	// The [directories of this node](../data/host-directories.md) that services may use as the `source` of
	// a volume.
	Volumes *volumesBlock `hcl:"volumes,block"`
	// The authority that issues [certificates of routes](../services/certificates.md#another-authority). Every voter needs
	// the same block.
	ACME *acmeBlock `hcl:"acme,block"`
	// How much [output of instances](../services/logs.md) the node keeps, and where it sends a copy.
	Output *outputBlock `hcl:"output,block"`
	// What a [drill or a rehearsal](../data/drills.md#limits) may use while this node is the leader.
	Drills *drillsBlock `hcl:"drills,block"`
	// The log of instard, which goes to standard error.
	Log *logBlock `hcl:"log,block"`

	// Pins the binary of a driver. It takes precedence over the plugin directories and `drivers.json`.
	// `instar cluster configure -driver` writes the block, and sends the binary.
	Drivers []driverBlock `hcl:"driver,block"`
	// A target that runs instances. Its [driver](drivers.md#included-drivers) defines the attributes, and
	// `instar driver docs DRIVER` prints them.
	Compute []target `hcl:"compute,block"`
	// A target that carries routes. Its driver defines the attributes.
	Traffic []target `hcl:"traffic,block"`
	// A target that answers queries about [measurements](../services/measurements.md). Its driver defines the attributes.
	Metrics []target `hcl:"metrics,block"`
}

type nodeBlock struct {
	// The name of this node. It cannot change later. Without it, the name is the host name up to its first dot.
	Name string `hcl:"name,optional"`
	// Labels for the [constraints](spec.md#constraint-spread) of services, for example `{ rack = "a" }`.
	Labels map[string]string `hcl:"labels,optional"`
}

type clusterBlock struct {
	// The name of the cluster. It takes precedence over the attribute `cluster`.
	Name string `hcl:"name,optional"`
	// The address for other members. One without a host, like the default, needs `advertise`. Default: `"0.0.0.0:4748"`.
	Listen string `hcl:"listen,optional"`
	// The address at which other members reach this node, if it is not `listen`.
	Advertise string `hcl:"advertise,optional"`
	// The address of [the relay](../operation/cluster.md#programs-that-listen-on-127001). Without it, the relay uses the
	// address of `listen` with the next port. Other members reach it at the host of `advertise`.
	Relay string `hcl:"relay,optional"`
	// Addresses of members, for when [all addresses change at once](../operation/cluster.md#addresses), for example
	// `["10.1.0.1:4748"]`.
	Peers []string `hcl:"peers,optional"`
	// A new node joins with the token in this file as soon as the file exists.
	JoinTokenFile string `hcl:"join_token_file,optional"`
	// The time after which the leader [removes an unreachable voter](../operation/cluster.md#replacing-a-lost-machine);
	// `"0s"`: never. Only `instar cluster init` reads it: **it cannot change later**. Default: `"24h"`.
	DeadAfter string `hcl:"dead_after,optional"`
	// The time after which the instances of an [unreachable node](../operation/operating.md#nodes-that-fail) are replaced.
	// Only `instar cluster init` reads it: **it cannot change later**. Default: `"30s"`.
	NodeGrace string `hcl:"node_grace,optional"`
}

type apiBlock struct {
	// The path of the unix socket. Without it, the socket is `instar.sock` in the data directory.
	Socket string `hcl:"socket,optional"`
	// The name or number of the group whose members may use the socket, as
	// [administrators](../operation/hosts.md#administrators). Without it, instard reads the environment variable
	// `INSTAR_SOCKET_GROUP`, or else uses its own group.
	SocketGroup string `hcl:"socket_group,optional"`
	// An address for the API over TCP, usually with the port 4747. Clients [need a
	// token](../operation/security.md#authentication). Members of a cluster serve HTTPS. A standalone node serves HTTP,
	// and accepts only a loopback address.
	Listen string `hcl:"listen,optional"`
	// A file with [a certificate for browsers](../operation/sign-in.md#a-certificate-for-browsers) at `listen`.
	Certificate string `hcl:"certificate,optional"`
	// The file with the key of `certificate`.
	Key string `hcl:"key,optional"`
	// The limit for all [uploads](../services/artifacts.md#uploads) together, in bytes. 0 refuses them. Without it, it is
	// 10 GiB.
	MaxUploadBytes *int64 `hcl:"max_upload_bytes,optional"`
}

type outboundBlock struct {
	// The URL of the proxy for HTTP and HTTPS, such as `"http://USER:PASSWORD@proxy.example.com:3128"`. Without it,
	// instard reads the environment variables `HTTPS_PROXY` and `HTTP_PROXY`.
	Proxy string `hcl:"proxy,optional"`
	// Hosts, domains and networks that the node reaches directly, besides those in `NO_PROXY`, for example
	// `[".example.com", "10.0.0.0/8"]`. A network matches only URLs with an IP address.
	NoProxy []string `hcl:"no_proxy,optional"`
	// The text of certificates in PEM, which the node trusts besides those of its system.
	CA string `hcl:"ca,optional"`
}

type ssoBlock struct {
	// The URL of [the provider](../operation/sign-in.md#providers).
	Issuer string `hcl:"issuer"`
	// The id of the application, as the provider shows it.
	ClientID string `hcl:"client_id"`
	// A file with the secret of the application. It is read at each sign-in. A public client needs none.
	ClientSecretFile string `hcl:"client_secret_file,optional"`
	// A file with the CA of the provider, if the system does not trust it.
	Root string `hcl:"root,optional"`
	// The scopes to request. Some providers send groups only with the scope `groups`. Default: `["email", "profile"]`.
	Scopes []string `hcl:"scopes,optional"`
	// The claim with the name of a user, for the audit log and for `users`. Choose one that users cannot change. An
	// address that the provider marks as unverified is refused. Default: `"email"`.
	UserClaim string `hcl:"user_claim,optional"`
	// The claim with the groups: a name, or a path such as `realm_access.roles`. It is read from the ID token, or else
	// from UserInfo. Default: `"groups"`.
	GroupsClaim string `hcl:"groups_claim,optional"`
	// How long a sign-in is valid. Default: `"8h"`.
	Lifetime string `hcl:"lifetime,optional"`
	// Gives a [role](../operation/security.md#roles) to groups or users. At least one block is required, and the first one
	// that matches a user decides.
	Roles []roleBlock `hcl:"role,block"`
	Range hcl.Range   `hcl:",def_range"`
}

type roleBlock struct {
	Role string `hcl:"role,label"`
	// The groups whose members get the role.
	Groups []string `hcl:"groups,optional"`
	// The users who get the role, by their `user_claim`.
	Users []string `hcl:"users,optional"`
	// Limits the role to these services. A name may end with `*`.
	Services []string `hcl:"services,optional"`
	// A deployer or a viewer [reads only its services](../operation/security.md#limited-reads).
	LimitReads bool `hcl:"limit_reads,optional"`
	// Additional permissions: `policy-exceptions`, `vulnerability-triage`, `sessions` or `exec`.
	Allow []core.Permission `hcl:"allow,optional"`
	Range hcl.Range         `hcl:",def_range"`
}

type telemetryBlock struct {
	// An address that serves the metrics without authentication, for example `"127.0.0.1:9290"`.
	Listen string `hcl:"listen,optional"`
}

type maintenanceBlock struct {
	// The full path of the program that updates the machine, and its arguments. Without it, the machine is not updated.
	Command []string `hcl:"command,optional"`
	// How long the command may run. Default: `"1h"`.
	Timeout string `hcl:"timeout,optional"`
	// The directory in which instard finds the file system of the machine, with its packages, if that is not `/`.
	Root string `hcl:"root,optional"`
}

type deriveBlock struct {
	Driver string `hcl:"driver,label"`
	// The full path of [the program](../operation/derived-images.md#your-own-command), and its arguments. Required,
	// except for `docker`.
	Command []string `hcl:"command,optional"`
	// Variables for the command, such as [mirrors and proxies](../operation/derived-images.md#mirrors).
	Env map[string]string `hcl:"env,optional"`
	// How long one artifact may take. Without it, the limit is 30 minutes.
	Timeout string    `hcl:"timeout,optional"`
	Range   hcl.Range `hcl:",def_range"`
}

type volumesBlock struct {
	// Directories that all services may use, with their subdirectories.
	Allow []string `hcl:"allow,optional"`
	// The most that [copies of volumes](../data/failover.md#copies) send from this node in a second, and the most that
	// they receive, such as `"20MiB"`. Default: no limit.
	Bandwidth string `hcl:"bandwidth,optional"`
	// How often each copy on this node is [compared with its volume](../data/failover.md#verifying-copies). Default:
	// `"168h"`, a week.
	VerifyEvery string `hcl:"verify_every,optional"`
	// The most that this node reads in a second for scheduled comparisons. Default: `"32MiB"`.
	VerifyRate string `hcl:"verify_rate,optional"`
	// Reserves a directory, or a volume of the container engine such as `engine:pgdata`, for some services.
	Sources []reservedSource `hcl:"source,block"`
	Range   hcl.Range        `hcl:",def_range"`
}

type reservedSource struct {
	Source string `hcl:"source,label"`
	// The services that may use it. A name may end with `*`.
	Services []string  `hcl:"services"`
	Range    hcl.Range `hcl:",def_range"`
}

type acmeBlock struct {
	// The URL of the ACME directory. Default: `"https://acme-v02.api.letsencrypt.org/directory"`.
	Directory string `hcl:"directory,optional"`
	// A file with the CA of the authority's server, if the system does not trust it.
	Root string `hcl:"root,optional"`
	// The address at which nodes answer `http-01` challenges, if it is not `":80"`. Without a host, the host of the
	// route's listener is used.
	Listen string `hcl:"listen,optional"`
	// The id of an external account, if the authority requires one. It needs `key_file`.
	KeyID string `hcl:"key_id,optional"`
	// A file with the HMAC key of the external account, in base64.
	KeyFile string `hcl:"key_file,optional"`
	// The type of challenge: `"http-01"` (the default), or `"tls-alpn-01"` if port 80 is not reachable.
	Challenge string `hcl:"challenge,optional"`
	// Answers the challenges for some zones [by DNS](../services/certificates.md#by-dns). The method is `"cloudflare"`,
	// `"rfc2136"` or `"command"`.
	DNS []dnsBlock `hcl:"dns,block"`
}

type dnsBlock struct {
	Method string `hcl:"method,label"`
	// Domains, each with all names below it. Of several blocks, the one with the longest match is used.
	Zones []string `hcl:"zones"`
	// `rfc2136`: the primary name server, as `HOST` or `HOST:PORT`.
	Server string `hcl:"server,optional"`
	// `rfc2136`: a file with the TSIG key, as `tsig-keygen` writes it. `cloudflare`: a file with an API token.
	KeyFile string `hcl:"key_file,optional"`
	// `command`: a program with its arguments. It also gets `present` or `cleanup`, the record's name, and its value.
	Command []string `hcl:"command,optional"`
	// The time until all name servers have a new record; at most `"5m"`. Default: `"1m"`.
	Propagation string    `hcl:"propagation,optional"`
	Range       hcl.Range `hcl:",def_range"`
}

type outputBlock struct {
	// The disk space for the output of all instances of this node; `"0"`: keep none. Default: `"1GiB"`.
	MaxSize string `hcl:"max_size,optional"`
	// How long a line is kept. Default: `"7d"`.
	MaxAge string `hcl:"max_age,optional"`
	// Also sends each line to [the journal or a syslog server](../services/logs.md#journal-and-syslog), for example
	// `"journal"` or `"tls://logs.example.com"`.
	Forward string `hcl:"forward,optional"`
	// A file with the CA of a `tls://` server, if the system does not trust it.
	Root  string    `hcl:"root,optional"`
	Range hcl.Range `hcl:",def_range"`
}

type drillsBlock struct {
	// The directory for the restored data. Without it, that is `drills` in the data directory.
	Dir string `hcl:"dir,optional"`
	// The limit of memory, such as `"4GiB"`. Without it, a drill gets half of what is available when it begins.
	Memory string `hcl:"memory,optional"`
	// The limit of CPU, in cores. Without it, a drill gets nine tenths of the machine.
	CPU float64 `hcl:"cpu,optional"`
	// The time after which a drill fails. Without it, that is two hours.
	Timeout string    `hcl:"timeout,optional"`
	Range   hcl.Range `hcl:",def_range"`
}

type logBlock struct {
	// `"trace"`, `"debug"`, `"info"` (the default), `"warn"` or `"error"`.
	Level string `hcl:"level,optional"`
	// Writes each line as a JSON object.
	JSON bool `hcl:"json,optional"`
}

type driverBlock struct {
	Kind string `hcl:"kind,label"`
	Name string `hcl:"name,label"`
	// The digests of the binary, one for each architecture. The node runs the first one that it has as
	// `settings/drivers/DIGEST/instar-KIND-NAME` in its data directory. Without one, only the driver's targets fail.
	SHA256 []string  `hcl:"sha256"`
	Range  hcl.Range `hcl:",def_range"`
}

type target struct {
	Driver string    `hcl:"driver,label"`
	Name   string    `hcl:"target,label"`
	Body   hcl.Body  `hcl:",remain"`
	Range  hcl.Range `hcl:",def_range"`
}
