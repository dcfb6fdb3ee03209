package image

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/gzip"
	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// WriteContent writes the files of an image in the format of `docker save`, so that a scanner treats them and their
// links like those of a container. One layer has the tar archive that readDisk writes, and one a separate kernel and
// initramfs.
func (s Store) WriteContent(pinned string, w io.Writer, readDisk func(Image, io.Writer) error) error {
	i, err := s.Open(pinned)
	if err != nil {
		return err
	}
	if i.Process != nil {
		return s.layers().WriteLoad(digest.Digest(pinned), "guest:latest", w)
	}

	dir, err := os.MkdirTemp(s.Dir, temporary)
	if err != nil {
		return durable.Explain(err, s.Dir)
	}
	defer func() { _ = os.RemoveAll(dir) }() // Sweep tries again
	in := func(name string) string { return filepath.Join(dir, name) }

	disk, err := s.writeLayer(in("disk"), func(w io.Writer) error {
		if i.Disk == "" {
			return writeArchive(w)
		}
		return readDisk(i, w)
	})
	if err != nil {
		return err
	}
	boot, err := s.writeLayer(in("boot"), func(w io.Writer) error { return writeArchive(w, i.Kernel, i.Initramfs) })
	if err != nil {
		return err
	}

	const config = `{"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [%q, %q]}}`
	if err := os.WriteFile(in("config.json"), fmt.Appendf(nil, config, disk, boot), 0o600); err != nil {
		return err
	}
	const manifest = `[{"Config": "config.json", "Layers": ["disk", "boot"]}]`
	if err := os.WriteFile(in("manifest.json"), []byte(manifest), 0o600); err != nil {
		return err
	}
	return writeArchive(w, in("manifest.json"), in("config.json"), in("disk"), in("boot"))
}

// writeLayer compresses what fill writes into a file, and returns the digest of the uncompressed data.
func (s Store) writeLayer(path string, fill func(io.Writer) error) (digest.Digest, error) {
	file, err := os.Create(path)
	if err != nil {
		return "", err
	}

	sum := digest.SHA256.Digester()
	packed, _ := gzip.NewWriterLevel(file, gzip.BestSpeed) // the level is valid
	limit := sizeLimit{left: s.MaxSize}
	err = errors.Join(fill(io.MultiWriter(&limit, packed, sum.Hash())), packed.Close(), file.Close())
	if limit.left < 0 {
		return "", invalid("the files of the disk are larger than the max_image_size of the target; %s",
			setting.InTarget("max_image_size", "SIZE"))
	}
	return sum.Digest(), durable.Explain(err, s.Dir)
}

// sizeLimit is a writer that fails after some bytes.
type sizeLimit struct{ left int64 }

func (l *sizeLimit) Write(p []byte) (int, error) {
	l.left -= int64(len(p))
	if l.left < 0 {
		return 0, io.ErrShortWrite
	}
	return len(p), nil
}
