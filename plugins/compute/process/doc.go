// Package process is the compute driver that runs instances as processes of the node. It needs no container engine,
// images or privileges. If it is root, it isolates the instances.
//
// # The environment of an instance
//
// An instance starts in its own directory ($INSTAR_DIR, also $HOME), unless working_dir is set. The directory contains
// the artifact; a single program keeps its file name. So ["./web", "-listen", ":${port.http}"] works with any kind of
// artifact. The instance can create files everywhere in it, and they are deleted with the instance. If the driver is
// root, the artifact's files are read-only. The instance can replace them, except at the top and beside a mount. Mounts
// are read-only files in that directory. They may replace files of the artifact.
//
// The environment has PATH, HOME, TMPDIR, LANG, USER, LOGNAME and PYTHONUNBUFFERED, the variables of the service, and
// INSTAR_INSTANCE, INSTAR_CLUSTER, INSTAR_GENERATION, INSTAR_SERVICE, INSTAR_REVISION, INSTAR_REVISION_DIGEST,
// INSTAR_DIR, INSTAR_ARTIFACT and INSTAR_PORT_NAME for every port. It has no variables of the driver. Names may contain
// dots, but some shells (such as dash, Debian's /bin/sh) do not pass such variables to programs. Standard input is
// /dev/null. Standard output and error are pipes, which can be opened again as /dev/stdout and /dev/stderr.
//
// When the main process ends, the instance has exited, and its other processes are killed. So a program must stay in
// the foreground. To stop an instance, the main process gets stop_signal. Children that still run after its end get the
// signal, too, and SIGKILL at the end of the grace period.
//
// # When the driver is root
//
// Each instance has its own user id from uid_range (or the target's user), no capabilities, no_new_privs, its own
// session and control group, and its own mount namespace. In that it sees only its own directory and its artifact
// (read-only) of the driver's state.
//
// DESIGN.md explains how instances survive the driver, and why none is ever started twice.
package process

// doc is the first paragraph of `instar driver docs process`.
const doc = "Runs instances as plain processes of the node. The artifact is an archive (tar, tar.gz, tar.zst), a " +
	"directory or a " +
	"single program. Without an artifact, an instance runs a program of the node. It starts in its own writable " +
	"directory, which has " +
	"the artifact and the mounted configuration. It must listen on the ports in ${port.NAME} or INSTAR_PORT_NAME and " +
	"stay in the " +
	"foreground. It runs without privileges, and in a control group if the node supports that."
