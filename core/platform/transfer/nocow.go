package transfer

import (
	"bytes"
	"errors"
	"io/fs"
	"strings"

	"github.com/instarhq/instar/core/platform/btrfs"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// flagFiles creates the files with `chattr +C` before their content arrives. One that loses its content for the flag
// has another size than the source's, so rsync fills it.
func (p *puller) flagFiles() error {
	if !btrfs.HasFile(p.target) {
		return nil
	}

	for _, name := range p.noCOW {
		if bytes.HasSuffix(name, []byte("/")) {
			continue
		}
		p.createFile(string(name))
		if err := p.flag(string(name)); err != nil {
			return err
		}
	}
	return nil
}

// flagDirectories comes after the files, which would inherit the flag.
func (p *puller) flagDirectories() error {
	for _, name := range p.noCOW {
		name, isDirectory := strings.CutSuffix(string(name), "/")
		if !isDirectory {
			continue
		}
		if err := p.flag(name); err != nil {
			return err
		}
	}
	return nil
}

func (p *puller) flag(name string) error {
	err := volumedir.Below(p.target.Name(), name, volumedir.SetNoCOW)
	if errors.Is(err, fs.ErrNotExist) { // the source has changed, and the next pass follows it
		return nil
	}
	return err
}
