package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// Repository has the files of a commit. Names are valid for fs.ValidPath, and links never lead out of it.
type Repository interface {
	spec.Repository
	// Mode returns the type of a file, and whether it is executable.
	Mode(name string) (fs.FileMode, error)
	// List returns the sorted names in a directory, with those of directories.
	List(dir string) ([]string, error)
}

// Checkout is the Disk of a commit. It pretends that the project's folder of the repository is a directory of the node,
// so that the paths in compose files mean what they mean there. It writes nothing, and reads nothing of this machine.
//
// It also notes what was read, and ends a conversion that takes too much. It is safe for concurrent use.
type Checkout struct {
	mu         sync.Mutex
	repository Repository
	folder     string          // of the project, in the repository
	directory  string          // where folder seems to be
	touched    map[string]bool // names in the repository; true: the content was read
	unreadable error           // the first file that the commit has, and that cannot be read
	budget
}

// NewCheckout returns the files of a commit, whose folder seems to be at an absolute directory.
func NewCheckout(repository Repository, folder, directory string) *Checkout {
	return &Checkout{repository: repository, folder: folder, directory: directory, touched: map[string]bool{}}
}

// moveProject says that another folder is the project's, and seems to be at a directory.
func (c *Checkout) moveProject(folder, directory string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.folder, c.directory = folder, directory
}

// Close ends all reading, and waits for the one in progress. A conversion that still runs then ends soon.
func (c *Checkout) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.repository = nil
	c.exceed(errors.New("it takes too long to convert"))
}

// nameOf returns the name that a path has in the repository; false: it is a path of the node.
func (c *Checkout) nameOf(name string) (string, bool) {
	if path.IsAbs(name) {
		relative, err := filepath.Rel(c.directory, name)
		if err != nil {
			return "", false
		}
		name = path.Join(c.folder, relative)
	}
	name = path.Clean(name)
	return name, fs.ValidPath(name)
}

// access calls use with the name of a path in the repository.
func (c *Checkout) access(file string, readsContent bool, use func(name string) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	name, isInside := c.nameOf(file)
	if !isInside {
		return fmt.Errorf("%s is outside the repository: %w", file, fs.ErrNotExist)
	}

	c.touched[name] = c.touched[name] || readsContent
	if len(c.touched) > maxCommitFiles {
		c.exceed(fmt.Errorf("it names more than %d files", maxCommitFiles))
	}
	if !c.spend(costOfStep) {
		return c.exceeded()
	}

	err := use(name)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%s: %w", name, err)

	// The converter takes a file that it cannot read for one of the node. That is right only if the commit lacks it.
	if !errors.Is(err, fs.ErrNotExist) && c.unreadable == nil {
		c.unreadable = err
	}
	return err
}

// Mode implements Disk.
func (c *Checkout) Mode(file string) (mode fs.FileMode, _ error) {
	err := c.access(file, false, func(name string) (err error) {
		mode, err = c.repository.Mode(name)
		return err
	})
	return mode, err
}

// Owner implements Disk. Git stores no owners.
func (*Checkout) Owner(string) (uid, gid int, isKnown bool) { return 0, 0, false }

// ReadFile implements Disk.
func (c *Checkout) ReadFile(file string, limit int64) (data []byte, _ error) {
	err := c.access(file, true, func(name string) (err error) {
		data, err = c.repository.ReadFile(name)
		if limit := min(limit, maxCommitFile); int64(len(data)) > limit {
			return fmt.Errorf("it has more than %d KiB", limit>>10)
		}
		c.spend(len(data))
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// List implements Disk.
func (c *Checkout) List(dir string) (names []string, _ error) {
	err := c.access(dir, true, func(name string) error {
		mode, err := c.repository.Mode(name)
		if err != nil || !mode.IsDir() {
			return err
		}
		names, err = c.repository.List(name)
		return err
	})
	return names, err
}

// Abs implements Disk.
func (c *Checkout) Abs(name string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if path.IsAbs(name) {
		return path.Clean(name), nil
	}
	relative, err := filepath.Rel(path.Join("/", c.folder), path.Join("/", name))
	return path.Join(c.directory, relative), err
}

// Home implements Disk.
func (*Checkout) Home() (string, error) { return "", errors.New("a commit has no home directory") }

// failure returns why the conversions so far cannot be trusted; nil: they can.
func (c *Checkout) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.exceeded(); err != nil {
		return err
	}
	return c.unreadable
}

// forDeclarations is the Checkout as the overlay and the functions of HCL read it, which have their own limits.
type forDeclarations struct{ *Checkout }

func (d forDeclarations) ReadFile(name string) (data []byte, err error) {
	_ = d.access(name, true, func(name string) error { // the evaluation reports the error, with its position
		data, err = d.repository.ReadFile(name)
		return nil
	})
	if exceeded := d.exceeded(); exceeded != nil {
		return nil, exceeded
	}
	return data, err
}

func (d forDeclarations) ListFiles(dir string) (names []string, err error) {
	_ = d.access(dir, true, func(name string) error { // as above
		names, err = d.repository.ListFiles(name)
		return nil
	})
	if exceeded := d.exceeded(); exceeded != nil {
		return nil, exceeded
	}
	return names, err
}

// Inputs returns what the conversions have read.
func (c *Checkout) Inputs() core.CommitInputs {
	c.mu.Lock()
	defer c.mu.Unlock()
	var inputs core.CommitInputs
	for _, name := range slices.Sorted(maps.Keys(c.touched)) {
		if c.touched[name] {
			inputs.Read = append(inputs.Read, name)
		} else {
			inputs.Probed = append(inputs.Probed, name)
		}
	}
	inputs.Digest = DigestInputs(c.repository, inputs)
	return inputs
}

// DigestInputs returns the digest of what a commit has at the names of inputs. If two commits have the same, the
// converter that has read those names cannot tell them apart.
func DigestInputs(repository Repository, inputs core.CommitInputs) core.Digest {
	var all strings.Builder
	describe := func(name string, withContent bool) {
		mode, err := repository.Mode(name)
		fmt.Fprintf(&all, "%q %v %v", name, mode, err == nil)
		if err == nil && withContent {
			all.WriteString(describeContent(repository, name, mode))
		}
		all.WriteString("\n")
	}
	for _, name := range inputs.Probed {
		describe(name, false)
	}
	for _, name := range inputs.Read {
		describe(name, true)
	}
	return core.DigestBytes([]byte(all.String()))
}

func describeContent(repository Repository, name string, mode fs.FileMode) string {
	if mode.IsDir() {
		names, err := repository.List(name)
		return fmt.Sprintf(" %q %v", names, err == nil)
	}
	data, err := repository.ReadFile(name)
	return fmt.Sprintf(" %s %v", core.DigestBytes(data), err == nil)
}
