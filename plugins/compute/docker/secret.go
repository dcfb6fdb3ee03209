package docker

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/inmemory"
)

// writeSecrets writes the secret files that the container will mount. Other users of this machine cannot enter their
// directory. In the container all users may read a file if its mode allows it.
func (t *target) writeSecrets(p plan) error {
	if t.secrets == nil {
		return nil
	}
	files := make([]inmemory.File, len(p.mounts)) // by the index of the mount; those that are not secret stay empty
	secret := false
	uid, gid := ownerOf(p.cfg.User)
	for n, f := range p.mounts {
		files[n] = inmemory.File{Mode: 0o400, UID: -1}
		if f.secret {
			secret = true
			files[n] = inmemory.File{Data: f.data, Mode: f.mode, UID: uid, GID: gid}
		}
		if f.hasOwner {
			files[n].UID, files[n].GID = f.uid, f.gid
		}
	}
	if !secret {
		return nil
	}
	return t.secrets.Write(p.spec.ID, -1, files)
}

// ownerOf returns the numeric user and group of a container. It returns -1 for names; then the files belong to root.
func ownerOf(user string) (uid, gid int) {
	name, group, _ := strings.Cut(user, ":")
	uid, err := strconv.Atoi(name)
	if err != nil {
		return -1, -1
	}
	gid, err = strconv.Atoi(group)
	if err != nil {
		gid = -1
	}
	return uid, gid
}

// labelSecrets is a label with the names of the variables that contain secrets, separated by commas.
const labelSecrets = labelPrefix + "secrets"

func secretVariables(spec sdk.InstanceSpec) string {
	names := slices.Sorted(maps.Keys(spec.Env))
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return !sdk.NamesSecret(spec.Env[name]) }), ",")
}

// knownVariables returns the environment without the variables that contain secrets, because its digest is public and
// could reveal a short secret.
func knownVariables(c *container.Config) []string {
	label := c.Labels[labelSecrets]
	if label == "" {
		return c.Env
	}
	secret := strings.Split(label, ",")
	return slices.DeleteFunc(slices.Clone(c.Env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(secret, name)
	})
}
