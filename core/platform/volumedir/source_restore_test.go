package volumedir

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// restoredSource is a machine whose directory srv/db gets new data.
type restoredSource struct {
	*testing.T
	root, source string
	dir          Dir
}

func newRestoredSource(t *testing.T, script string) *restoredSource {
	root, err := filepath.EvalSymlinks(t.TempDir())
	s := &restoredSource{T: t, root: root, source: root + "/srv/db", dir: Dir(root + "/d/volumes")}
	s.check(err)
	s.shell("mkdir d; " + script)
	return s
}

func (s *restoredSource) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *restoredSource) shell(script string) string {
	s.Helper()
	out, err := exec.Command("sh", "-ec", "cd '"+s.root+"'; "+script).CombinedOutput()
	if err != nil {
		s.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (s *restoredSource) want(script, want string) {
	s.Helper()
	if got := s.shell(script); got != want {
		s.Errorf("%s: %q, want %q", script, got, want)
	}
}

func (s *restoredSource) mount(dir string) {
	if err := unix.Mount("disk", filepath.Join(s.root, dir), "tmpfs", 0, ""); err != nil {
		s.Skip("cannot mount:", err)
	}
	s.Cleanup(func() { s.check(unix.Unmount(filepath.Join(s.root, dir), 0)) })
}

func (s *restoredSource) fetch(mayUseParent bool, failure error) error {
	return s.dir.FetchSource(SourceFetch{
		Transfer: "job", Source: s.source, MayUseParent: mayUseParent, Directory: "saved",
		Fill: func(dir string) error {
			s.shell("cd " + dir + " || exit; mkdir saved; cd saved; echo new >a; echo new >b; chmod 2750 .")
			return failure
		},
	})
}

const oldSource = "mkdir -p srv/db; echo old >srv/db/a; echo old >srv/db/c"

func TestSourceGetsItsDataAndLosesNothing(t *testing.T) {
	const work = "d/volumes.sources/job/"
	for name, c := range map[string]struct {
		disk, before string
		mayUseParent bool
		crash        string // what an interrupted attempt has done
		aside        string
	}{
		"missing":                 {before: ":"},
		"missing on another disk": {disk: "srv", before: ":"},
		"parent allowed":          {before: oldSource, mayUseParent: true, aside: "srv/.instar-restore-job/replaced"},
		"parent not allowed":      {before: oldSource, aside: work + "replaced"},
		"mount point": {
			disk: "srv/db", before: oldSource, mayUseParent: true, aside: "srv/db/.instar-restore-job/replaced",
		},
		"crash while files leave": {
			before: oldSource, aside: work + "replaced", crash: "mkdir $w/leaving; mv srv/db/a $w/leaving",
		},
		"crash while files arrive": {
			before: oldSource, aside: work + "replaced", crash: "mkdir $w/replaced; mv srv/db/* $w/replaced; mv $w/new/a srv/db",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRestoredSource(t, "mkdir -p ./"+c.disk)
			if c.disk != "" {
				s.mount(c.disk)
			}
			s.shell(c.before)
			s.check(s.fetch(c.mayUseParent, nil))
			s.shell("w=" + work + "; " + c.crash)

			for range 2 { // the report may get lost
				aside, err := s.dir.ReplaceSource(t.Context(), "job", s.source)
				if err != nil || strings.TrimPrefix(aside, s.root+"/") != c.aside {
					t.Fatalf("set aside in %q: %v", aside, err)
				}
			}
			s.check(s.dir.EndTransfer("job"))

			s.want("cd srv/db; stat -c %a .; grep . *", "2750 a:new b:new")
			if c.aside != "" {
				s.want("cd "+c.aside+"; ls ..; grep . *", "replaced a:old c:old")
			} else {
				s.want("find . -name '*job'", "")
			}
		})
	}
}

func TestSourceThatCannotBeReplacedStays(t *testing.T) {
	for reason, disturb := range map[string]func(*restoredSource){
		"writes to": func(s *restoredSource) {
			f, err := os.OpenFile(s.source+"/c", os.O_WRONLY, 0)
			s.check(err)
			s.Cleanup(func() { s.check(f.Close()) })
		},
		"is a mount point": func(s *restoredSource) {
			s.shell("mkdir -p srv/db/.in/disk")
			s.mount("srv/db/.in/disk")
		},
		"not a directory": func(s *restoredSource) { s.shell("mv srv elsewhere; ln -s elsewhere srv") },
		"busy": func(s *restoredSource) { // after other files have moved
			s.shell("mkdir d/volumes.sources/job/new/z")
			s.mount("d/volumes.sources/job/new/z")
		},
	} {
		t.Run(reason, func(t *testing.T) {
			s := newRestoredSource(t, oldSource)
			s.check(s.fetch(false, nil))
			disturb(s)

			_, err := s.dir.ReplaceSource(t.Context(), "job", s.source)
			if err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), s.root, ""), reason) {
				t.Errorf("error: %v", err)
			}
			s.want("cd srv/db; grep . *", "a:old c:old")
		})
	}
}

// A service would start in an empty directory.
func TestFailedFetchLeavesNoSource(t *testing.T) {
	s := newRestoredSource(t, "mkdir srv")
	s.mount("srv")
	if err := s.fetch(false, os.ErrClosed); !errors.Is(err, os.ErrClosed) || HasData(s.source) {
		t.Fatal(err)
	}
	s.check(s.dir.EndTransfer("job"))
	s.want("ls -A srv", "")
}
