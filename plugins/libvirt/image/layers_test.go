package image_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/plugins/libvirt/image"
	"github.com/instarhq/instar/sdk"
)

type entry struct {
	tar.Header
	data string
}

func file(name, data string) entry { return entry{tar.Header{Name: name, Mode: 0o644}, data} }

func special(kind byte, name, target string) entry {
	return entry{Header: tar.Header{Typeflag: kind, Name: name, Linkname: target, Mode: 0o644}}
}

func layer(entries ...entry) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range entries {
		e.Size = int64(len(e.data))
		check(w.WriteHeader(&e.Header))
		must(io.WriteString(w, e.data))
	}
	check(w.Close())
	return out.Bytes()
}

// system has the names that a bootable image needs.
var system = layer(
	file("etc/passwd", "app:x:1234:99::/home/app:/bin/sh\n"), file("etc/group", "audio:x:29:app\n"),
	file("boot/vmlinuz-6.1.0-9", string(kernel[:1024])), file("boot/initrd.img-6.1.0-9", "nine"),
	file("usr/bin/dbus-daemon", ""), file("var/lib/dbus/machine-id", "of the build"),
	file("lib/systemd/systemd", ""), special(tar.TypeSymlink, "sbin/init", "/lib/systemd/systemd"),
	file("lib/systemd/systemd-logind", ""), file("lib/systemd/systemd-networkd", ""),
	file("lib/systemd/systemd-resolved", ""),
	file("var/lib/systemd/random-seed", "of the build"), file("var/lib/systemd/credential.secret", "of the build"),
)

func configOf(user string, layers ...[]byte) []byte {
	config := oci.Image{Config: oci.ImageConfig{User: user, Cmd: []string{"bash"}}, RootFS: oci.RootFS{Type: "layers"}}
	for _, l := range layers {
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digest.FromBytes(l))
	}
	return must(json.Marshal(config))
}

// saved returns the artifact of an image as `docker save` writes it.
func saved(t *testing.T, layers ...[]byte) sdk.Artifact {
	config := configOf("app", layers...)
	name := digest.FromBytes(config).Encoded() + ".json"
	files := map[string][]byte{name: config, "manifest.json": fmt.Appendf(nil, `[{"Config": %q}]`, name)}
	for _, l := range layers {
		files[digest.FromBytes(l).Encoded()+"/layer.tar"] = l
	}
	return sdk.Artifact{Source: writeFile(t, archive(files))}
}

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 && os.Getenv("CI") == "" {
		t.Skip("unpacking an image needs root")
	}
}

func debugfs(disk, command string) string {
	return strings.Join(strings.Fields(string(must(exec.Command("debugfs", "-R", command, disk).CombinedOutput()))), " ")
}

func wantEmpty(t *testing.T, s image.Store) {
	t.Helper()
	if left := must(filepath.Glob(s.Dir + "/*/*")); len(left) > 0 {
		t.Errorf("%q is left", left)
	}
}

func TestDiskHasTheFilesOfTheLayers(t *testing.T) {
	needRoot(t)
	program := entry{tar.Header{Name: "app/a", Mode: 0o4751, Uid: 7, Gid: 8}, "a"}
	link := program
	link.Typeflag, link.Name, link.Linkname, link.data = tar.TypeLink, "app/b", "app/a", ""
	ping := file("app/ping", "")
	ping.PAXRecords = map[string]string{
		"SCHILY.xattr.security.capability": "\x01\x00\x00\x02\x00\x20" + strings.Repeat("\x00", 14),
		"SCHILY.xattr.trusted.of-node":     "x",
	}

	s := newStore(t)
	a := must(s.Resolve(t.Context(), saved(t, system,
		layer(program, link, ping, file("app/gone", ""), file("app/old/x", ""), special(tar.TypeChar, "app/device", "")),
		layer(file("app/.wh.gone", ""), file("app/old/.wh..wh..opq", ""), file("app/old/y", "new"),
			file("boot/vmlinuz-6.1.0-10", string(kernel[:1024])), file("boot/initrd.img-6.1.0-10", "ten")))))
	i := must(s.Open(a.Digest))
	check(exec.Command("e2fsck", "-fn", i.Disk).Run())

	for _, c := range [][2]string{
		{"stat /app/b", "Mode: 04751"},
		{"stat /app/b", "User: 7 Group: 8"},
		{"stat /app/b", "Links: 2"},
		{"ea_list /app/ping", "security.capability (20)"},
		{"cat /app/old/y", "new"},
		{"stat /app/gone", "not found"},
		{"stat /app/old/x", "not found"},
		{"stat /app/device", "not found"},
		{"stat /var/lib/dbus/machine-id", "not found"},
		{"stat /var/lib/systemd/random-seed", "not found"},
		{"stat /var/lib/systemd/credential.secret", "not found"},
		{"stat /", "Mode: 0755"},
	} {
		if got := debugfs(i.Disk, c[0]); !strings.Contains(got, c[1]) || strings.Contains(got, "of-node") {
			t.Errorf("%s: got %s, want %q", c[0], got, c[1])
		}
	}
	if got := string(must(os.ReadFile(i.Initramfs))); got != "ten" {
		t.Errorf("it boots kernel %s", got)
	}
	if p := i.Process; fmt.Sprint(p.UID, p.GID, p.Groups, p.Command) != "1234 99 [29] []" {
		t.Errorf("the process is %+v", p)
	}

	must(s.Prune(nil))
	wantEmpty(t, s)
}

func TestDiskInheritsNothingFromTheStorage(t *testing.T) {
	needRoot(t)
	// The version, and the entries user::rwx, user:1000:rwx, group::r-x, mask::rwx and other::r-x.
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x07\x00\xe8\x03\x00\x00" +
		"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x07\x00\xff\xff\xff\xff" + "\x20\x00\x05\x00\xff\xff\xff\xff"
	s := newStore(t)
	check(syscall.Setxattr(s.Dir, "system.posix_acl_default", []byte(acl), 0))
	check(os.Chown(s.Dir, 0, 1000))
	check(syscall.Chmod(s.Dir, 0o2755))

	shadow := entry{tar.Header{Name: "etc/shadow", Mode: 0o640, Gid: 42}, "secret"}
	i := must(s.Open(must(s.Resolve(t.Context(), saved(t, system, layer(shadow)))).Digest))
	for _, name := range []string{"/", "/etc", "/etc/shadow"} {
		got := debugfs(i.Disk, "stat "+name)
		if !strings.Contains(got, "Mode: 0") || strings.Contains(got, "posix_acl") || strings.Contains(got, "Group: 1000") {
			t.Errorf("%s has %s", name, got)
		}
	}
}

func TestUnusableLayersAreRefused(t *testing.T) {
	needRoot(t)
	for message, top := range map[string][]byte{
		"lacks a kernel":     layer(file(".wh.boot", "")),
		"lacks an initramfs": layer(special(tar.TypeFifo, "boot/initrd.img-6.1.0-9", "")),
		"lacks systemd as":   layer(file("sbin/init", "")),
		"lacks dbus":         layer(file("usr/.wh.bin", "")),
		`USER "app"`:         layer(special(tar.TypeFifo, "etc/passwd", "")),
		"cannot be unpacked": []byte("no archive"),
		"max_image_size":     compress("gzip", layer(file("zeros", string(make([]byte, 4<<20))))),
		"larger than 3.0":    layer(file(strings.Repeat("d/", 1000)+"deep", "")),
	} {
		s := newStore(t)
		_, err := s.Resolve(t.Context(), saved(t, system, top))
		wantError(t, err, sdk.CodeInvalidConfig, message)
		wantEmpty(t, s)
	}
}

// Whether such an image is taken or refused, it neither changes nor gets a file of the node.
func TestLinksStayInTheTree(t *testing.T) {
	needRoot(t)
	const secret = "a file of the node"
	outside := t.TempDir()
	private, climbing := outside+"/machine-id", strings.Repeat("../", 20)+outside
	check(os.WriteFile(private, []byte(secret), 0o600))
	link := func(name, target string) entry { return special(tar.TypeSymlink, name, target) }

	for name, top := range map[string][]byte{
		"a write":          layer(link("out", outside), file("out/new", "")),
		"a relative write": layer(link("out", climbing), file("out/machine-id", "")),
		"a name":           layer(file(climbing+"/new", "")),
		"a deletion":       layer(link("out", outside), file("out/.wh.machine-id", "")),
		"a hard link":      layer(link("out", outside), special(tar.TypeLink, "got", "out/machine-id")),
		"a plain link":     layer(link("got", private)),
		"added files":      layer(link("etc/systemd", outside), link("var/lib/dbus", outside), link("etc/hosts", private)),
		"the initramfs":    layer(link("boot/initrd.img-6.1.0-9", private)),
	} {
		s := newStore(t)
		if a, err := s.Resolve(t.Context(), saved(t, system, top)); err == nil {
			i := must(s.Open(a.Digest))
			if strings.Contains(debugfs(i.Disk, "cat /got")+string(must(os.ReadFile(i.Initramfs))), secret) {
				t.Errorf("%s: the guest gets the file", name)
			}
		} else if sdk.CodeOf(err) != sdk.CodeInvalidConfig {
			t.Errorf("%s: %v", name, err)
		}

		if text, _ := os.ReadFile(private); string(text) != secret || len(must(os.ReadDir(outside))) != 1 {
			t.Fatalf("%s has changed the node", name)
		}
	}
}

// The storage runs out at each step in turn: the layers, the tree, the disk.
func TestFullStorageLeavesNoHalfDisk(t *testing.T) {
	needRoot(t)
	content := strings.Repeat("x", 1<<20)
	source := saved(t, system, layer(file("large", content)))
	for kib := 512; kib < 128<<10; kib += kib / 8 {
		s := newStore(t)
		check(syscall.Mount("storage", s.Dir, "tmpfs", 0, fmt.Sprintf("size=%dk", kib)))
		t.Cleanup(func() { check(syscall.Unmount(s.Dir, syscall.MNT_DETACH)) })

		a, err := s.Resolve(t.Context(), source)
		if err != nil {
			wantError(t, err, sdk.CodeUnavailable, "full")
			wantEmpty(t, s)
			continue
		}
		disk := must(s.Open(a.Digest)).Disk
		check(exec.Command("e2fsck", "-fn", disk).Run())
		if !strings.Contains(debugfs(disk, "cat /large"), content) {
			t.Errorf("with %d KiB, the disk lacks data", kib)
		}
		return
	}
	t.Error("no storage was large enough")
}

// mkfs.ext4 kills the process that has started it.
func TestKillLeavesNoHalfDisk(t *testing.T) {
	needRoot(t)
	s := newStore(t)
	if dir := os.Getenv("KILLED_STORE"); dir != "" {
		s.Dir = dir
		must(s.Resolve(t.Context(), sdk.Artifact{Source: os.Getenv("KILLED_SOURCE")}))
		return
	}

	source, bin := saved(t, system), t.TempDir()
	check(os.WriteFile(bin+"/mkfs.ext4", []byte("#!/bin/sh\nkill -KILL $PPID\n"), 0o700))
	child := exec.Command(os.Args[0], "-test.run=^TestKillLeavesNoHalfDisk$")
	child.Env = []string{"PATH=" + bin, "TMPDIR=" + bin, "KILLED_STORE=" + s.Dir, "KILLED_SOURCE=" + source.Source}
	if err := child.Run(); fmt.Sprint(err) != "signal: killed" {
		t.Fatalf("the child: %v", err)
	}

	_, err := s.Open(digest.FromBytes(configOf("app", system)).String())
	wantError(t, err, sdk.CodeNotFound, "not on this node")
	check(s.Sweep())
	wantEmpty(t, s)
	must(s.Resolve(t.Context(), source))
}

func TestDamagedLayersReturnWithoutANewDisk(t *testing.T) {
	needRoot(t)
	s, other := newStore(t), newStore(t)
	a := must(s.Resolve(t.Context(), saved(t, system)))
	pass := func(from, to image.Store) {
		var export bytes.Buffer
		check(from.Export(a.Digest, &export))
		check(to.Import(t.Context(), a.Digest, &export))
	}
	pass(s, other)
	disk := must(s.Open(a.Digest)).Disk
	before := debugfs(disk, "stats -h")

	check(os.Remove(a.Source))
	check(os.Truncate(must(filepath.Glob(s.Dir + "/layers/*/" + digest.FromBytes(system).Encoded()))[0], 100))
	wantError(t, s.Export(a.Digest, io.Discard), sdk.CodeNotFound, "damaged")
	check(s.Fetch(t.Context(), a, nil))

	pass(other, s)
	check(s.Export(a.Digest, io.Discard))
	if debugfs(disk, "stats -h") != before {
		t.Error("the disk below the overlays was made again")
	}
}

func TestContainerImagesInARegistry(t *testing.T) {
	needRoot(t)
	dir := t.TempDir() // with files by tag or digest
	put := func(data []byte) oci.Descriptor {
		d := oci.Descriptor{MediaType: oci.MediaTypeImageConfig, Digest: digest.FromBytes(data), Size: int64(len(data))}
		check(os.WriteFile(filepath.Join(dir, d.Digest.String()), data, 0o600))
		return d
	}
	push := func(layers ...[]byte) string {
		m := oci.Manifest{Config: put(configOf("", layers...))}
		for _, l := range layers {
			m.Layers = append(m.Layers, put(compress("gzip", l)))
		}
		check(os.WriteFile(dir+"/latest", must(json.Marshal(m)), 0o600))
		return put(must(json.Marshal(m))).Digest.String()
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(dir, path.Base(r.URL.Path)))
	}))
	defer server.Close()
	host := server.Listener.Addr().String()
	source := sdk.Artifact{Source: host + "/web"}
	fresh := func() image.Store {
		s := newStore(t)
		s.InsecureRegistries = []string{host}
		return s
	}

	// An earlier driver took only the kernel and the initramfs of a system. Its revisions keep that image.
	boot := layer(file("boot/vmlinuz", string(kernel[:1024])), file("boot/initrd.img", "nine"))
	push(boot)
	earlier := must(fresh().Resolve(t.Context(), source))
	manifest := push(system)
	check(fresh().Fetch(t.Context(), earlier, nil))

	pinned := must(fresh().Resolve(t.Context(), source))
	if pinned.Digest != manifest {
		t.Errorf("a system has the digest %s, want %s", pinned.Digest, manifest)
	}

	base := layer(file("etc/passwd", ""))
	push(base, layer(file("disk/web", string(disk))))
	if a := must(fresh().Resolve(t.Context(), source)); a.Digest != digest.FromBytes(disk).String() {
		t.Errorf("a disk on a base image has the digest %s", a.Digest)
	}

	for _, layers := range [][][]byte{{base}, {base, boot}, {layer(file("program", ""))}} {
		push(layers...)
		_, err := fresh().Resolve(t.Context(), source)
		wantError(t, err, sdk.CodeInvalidConfig, "add this line to the Dockerfile: RUN ")
	}

	// The tag has moved on.
	s := fresh()
	check(s.Fetch(t.Context(), pinned, nil))
	if got := debugfs(must(s.Open(manifest)).Disk, "cat /etc/group"); !strings.Contains(got, "audio") {
		t.Errorf("the disk has %s", got)
	}
}
