package docker

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// maxPasswd limits how much of an image's /etc/passwd is read.
const maxPasswd = 1 << 20

// giveToImageUser makes the user of a created container the owner of its secret files and of its new volumes, if only
// the image knows that user: from USER, or from a name. Images that start as root change the owner themselves.
func (t *target) giveToImageUser(ctx context.Context, c found, p plan) error {
	isNew := func(v sdk.Volume) bool { return v.Own && durable.Owner(v.Source) == 0 }
	p.volumes = slices.DeleteFunc(slices.Clone(p.volumes), func(v sdk.Volume) bool { return !isNew(v) })
	hasSecrets := slices.ContainsFunc(p.mounts, func(f file) bool { return f.secret })
	if _, _, known := numericUser(p.cfg.User); known || c.Config.User == "" || os.Geteuid() != 0 ||
		len(p.volumes) == 0 && !hasSecrets {
		return nil
	}
	uid, gid, known := numericUser(c.Config.User)
	if !known {
		passwd, err := t.readPasswd(ctx, c.ID)
		if err != nil {
			return err
		}
		uid, gid, known = findUser(passwd, c.Config.User)
	}
	if !known || uid == 0 {
		return nil // the engine refuses to start an unknown user
	}
	p.cfg.User = strconv.Itoa(uid) + ":" + strconv.Itoa(gid)
	return errors.Join(p.giveVolumes(), t.writeSecrets(p))
}

// readPasswd returns the file /etc/passwd of a container; empty if it has none.
func (t *target) readPasswd(ctx context.Context, container string) (string, error) {
	var text []byte
	err := t.engine.call(ctx, changeTimeout, "read /etc/passwd of container "+container,
		func(ctx context.Context, api *client.Client) error {
			copied, err := api.CopyFromContainer(ctx, container, client.CopyFromContainerOptions{SourcePath: "/etc/passwd"})
			if err != nil {
				return err
			}
			defer func() { _ = copied.Content.Close() }() // only read
			archive := tar.NewReader(copied.Content)
			if _, err := archive.Next(); err != nil {
				return err
			}
			text, err = io.ReadAll(io.LimitReader(archive, maxPasswd))
			return err
		})
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return "", nil
	}
	return string(text), err
}

// findUser returns the numbers of a user, "NAME" or "NAME:GROUP", and of its primary group.
func findUser(passwd, user string) (uid, gid int, known bool) {
	name, _, _ := strings.Cut(user, ":")
	for line := range strings.Lines(passwd) {
		if fields := strings.Split(strings.TrimSpace(line), ":"); len(fields) >= 4 &&
			(fields[0] == name || fields[2] == name) {
			return numericUser(fields[2] + ":" + fields[3])
		}
	}
	return numericUser(name)
}
