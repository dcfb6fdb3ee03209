package process

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// viewSupport says whether instances can have their own mount namespace, and if not, why.
type viewSupport struct{ reason string }

func (v viewSupport) isAvailable() bool { return v.reason == "" }

// probeView tries to create a mount namespace. Missing capabilities, seccomp or a security module may prevent that.
func probeView() viewSupport {
	if os.Geteuid() != 0 {
		return viewSupport{reason: "the driver is not root"}
	}
	result := make(chan error)
	go func() {
		// The thread stays in the new namespace. It ends with this goroutine, because the goroutine does not unlock it.
		runtime.LockOSThread()
		err := unix.Unshare(unix.CLONE_NEWNS)
		if err == nil {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
		}
		result <- err
	}()
	if err := <-result; err != nil {
		return viewSupport{reason: fmt.Sprintf("mount namespaces do not work: %v", err)}
	}
	return viewSupport{}
}

// planView returns the view of the state directory for an instance with the given user.
func (t *target) planView(uid, gid *int, own, tree string) (*launch.View, error) {
	if uid == nil {
		return nil, nil
	}
	hide, err := launch.HideFor(t.dir, *uid, *gid)
	if err != nil {
		return nil, err
	}
	if t.view.isAvailable() {
		v := &launch.View{Hide: hide, Writable: []string{own}}
		if tree != "" {
			v.ReadOnly = []string{tree}
		}
		return v, nil
	}
	if hide != t.dir {
		return nil, sdk.Unavailable(0,
			"instances run as user %d, which cannot pass through %s to the state directory, and %s: "+
				"give it the right to (chmod o+x), or %s", *uid, hide, t.view.reason, setting.InTarget("user", "USER"))
	}
	return nil, nil
}
