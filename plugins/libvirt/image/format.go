package image

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Offsets in the header of a qcow2 file.
const (
	qcowVersion    = 4
	qcowBacking    = 8
	qcowSize       = 24
	qcowEncryption = 32
	qcowFeatures   = 72 // from version 3 on
)

// qcowExternalData is the feature of a qcow2 file whose data is in another file.
const qcowExternalData = 1 << 2

// inspect returns the image in a directory. It refuses an image that cannot boot.
func inspect(dir string) (Image, error) {
	find := func(part string) string {
		path := filepath.Join(dir, part)
		if _, err := os.Stat(path); err != nil {
			return ""
		}
		return path
	}
	i := Image{Kernel: find(partKernel), Initramfs: find(partInitramfs), Disk: find(partDisk)}
	if i.Kernel == "" && (i.Disk == "" || i.Initramfs != "") {
		return i, invalid("the source needs a disk (*.qcow2, *.img, *.raw), or the files kernel and initramfs")
	}
	if i.Kernel != "" {
		if err := checkKernel(i.Kernel); err != nil {
			return i, err
		}
	}
	if i.Disk == "" {
		return i, nil
	}
	err := i.inspectDisk()
	return i, err
}

func checkKernel(path string) error {
	head, _, err := readHead(path)
	if err == nil && !isLinux(head) && !hasMagic(head, 0, "\x7fELF") {
		return invalid("the kernel is neither a bzImage for x86-64 nor an ELF file")
	}
	return err
}

func (i *Image) inspectDisk() error {
	head, size, err := readHead(i.Disk)
	switch {
	case err != nil:
		return err
	case hasMagic(head, 0, "QFI\xfb"):
		i.DiskFormat, i.DiskSize = "qcow2", int64(binary.BigEndian.Uint64(head[qcowSize:]))
		return checkQcow(head)
	case isLinux(head):
		return invalid("the file is a kernel: use a directory or a tar archive with the files kernel and initramfs")
	case i.Kernel == "" && !hasMagic(head, 510, "\x55\xaa"):
		return invalid("the file is neither a qcow2 image nor a raw disk with a boot sector; convert other formats " +
			"with qemu-img convert -O qcow2")
	}
	i.DiskFormat, i.DiskSize = "raw", size
	return nil
}

// checkQcow refuses a disk that refers to another file. The digest would not cover that file, and it could be any file
// of the node.
func checkQcow(head []byte) error {
	be := binary.BigEndian
	hasExternalData := be.Uint32(head[qcowVersion:]) >= 3 && be.Uint64(head[qcowFeatures:])&qcowExternalData != 0
	if be.Uint64(head[qcowBacking:]) != 0 || hasExternalData {
		return invalid(
			"the disk refers to a backing file or a data file: make one file of them with qemu-img convert -O qcow2")
	}
	if be.Uint32(head[qcowEncryption:]) != 0 {
		return invalid("the disk is encrypted, which the driver does not support")
	}
	return nil
}

// readHead returns the first KiB of a file, filled up with zeros.
func readHead(path string) (head []byte, size int64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = file.Close() }() // read only
	head = make([]byte, 1024)
	if _, err := file.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	size, err = file.Seek(0, io.SeekEnd)
	return head, size, err
}

func isLinux(head []byte) bool { return hasMagic(head, 0x202, "HdrS") }

func hasMagic(head []byte, offset int, magic string) bool {
	return len(head) > offset && bytes.HasPrefix(head[offset:], []byte(magic))
}
