// Package docker is the compute driver that runs instances as containers of a Docker Engine, or of Podman with its
// Docker-compatible API.
//
// # Instances
//
// An instance is one container. Its image was pinned by its digest when the service was applied. It has no restart
// policy: an instance that has ended is replaced, and never started again. Its name and its labels identify it, so the
// driver finds it without its own state. The driver never changes containers without them.
//
// The container listens on the service's ports in its own network, and the engine publishes each port on an address of
// the target. Config mounts are read-only files. The environment has the variables of the image and of the service, and
// INSTAR_INSTANCE, INSTAR_CLUSTER, INSTAR_GENERATION, INSTAR_SERVICE, INSTAR_REVISION, INSTAR_REVISION_DIGEST and
// INSTAR_PORT_NAME for every port. Health checks of the image are disabled, because the service declares its own.
//
// See DESIGN.md for crashes during Create, and for drift.
package docker

// doc is the first paragraph of `instar driver docs docker`.
const doc = "Runs instances as containers of a Docker Engine (20.10 and later), or of Podman with its compatible " +
	"socket. The " +
	"artifact's source is an image or its archive. NAME:TAG is pinned to the digest in the registry, and an image " +
	"that exists only in the engine " +
	"to its id. Ports are published on an address of the target: set the number of each port to the one on which the " +
	"program in " +
	"the container listens, or pass ${port.NAME} to the program. There is no restart policy: ended instances are replaced."
