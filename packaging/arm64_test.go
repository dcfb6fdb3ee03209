package packaging

import (
	"flag"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

var arm64Package = flag.String("arm64-package", "", "the absolute path of a Debian package of make dist, for TestArm64")

// arm64Programs are built if the test gets no package. The others take half an hour.
const arm64Programs = "instard instar instar-compute-process instar-traffic-proxy instar-traffic-relay"

// arm64Disk makes the files kernel and initramfs: Debian's kernel and busybox, the package, and the example shop.
// The shop gets more time for its health check, because the emulation is slow.
const arm64Disk = `mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
	mmdebstrap --quiet --variant=extract --architectures=arm64 --skip=check/qemu \
		--keyring=/usr/share/keyrings/debian-archive-keyring.gpg --aptopt='Acquire::Check-Valid-Until "false"' \
		--include=linux-image-cloud-arm64,busybox-static bookworm debian "deb $mirror bookworm main"
	cp debian/boot/vmlinuz-* kernel

	mkdir -p root/{bin,examples/shop}
	cp debian/bin/busybox root/bin/
	dpkg-deb -x "$PACKAGE" root
	cp "$REPOSITORY/packaging/testdata/arm64-init" root/init
	sed -E 's/(timeout +=) "1s"/\1 "20s"/' "$REPOSITORY/examples/shop/shop.hcl" >root/examples/shop/shop.hcl
	for version in 1 2; do
		CGO_ENABLED=0 GOARCH=arm64 go -C "$REPOSITORY" build -trimpath -ldflags "-s -w -X main.version=$version" \
			-o "$PWD/root/build/shop/$version/shop" ./examples/shop
	done
	(cd root && find . | busybox cpio -o -H newc) >initramfs`

// The guest has no network card. A Cortex-A72 has no pointer authentication, whose emulation is very slow.
const arm64Boot = `timeout 30m qemu-system-aarch64 -machine virt -cpu cortex-a72 -smp 2 -m 4G -nic none -nographic \
	-no-reboot -kernel kernel -initrd initramfs -append 'console=ttyAMA0 quiet panic=-1 mitigations=off' </dev/null`

// The package for arm64 releases and rolls back a service in an emulated machine. Its judge is the wget of busybox.
func TestArm64(t *testing.T) {
	soak.Only(t, soak.Host)
	need.Root(t)
	need.Program(t, "qemu-system-aarch64")
	dir, deb := t.TempDir(), *arm64Package
	if deb == "" {
		deb = shell(t, dir, `out=$PWD/built; cd "$REPOSITORY"
			PLATFORMS=linux/arm64 PROGRAMS="`+arm64Programs+`" packaging/build 0.0.1 "$out" --skip archive --skip sbom >&2
			echo "$out"/instar_*_arm64.deb`)
	}
	t.Setenv("PACKAGE", deb)
	shell(t, dir, arm64Disk)

	console := shell(t, dir, arm64Boot)
	t.Log(console)
	wanted := []string{
		`machine: aarch64`, `first: {"version":"1"`, `released: {"version":"2"`, `rolled back: {"version":"1"`,
		`requests: [1-9]\d* answered, 0 failed`, `VERIFIED`, `status: 0`,
	}

	// instard lists a driver only if that has started and described itself.
	for driver := range strings.FieldsSeq(shell(t, dir+"/root/usr/bin", `echo instar-*-*`)) {
		words := strings.SplitN(driver, "-", 3)
		wanted = append(wanted, words[2]+` +`+words[1]+` `)
	}
	for _, line := range wanted {
		if !regexp.MustCompile(`(?m)^` + line).MatchString(console) {
			t.Errorf("the guest has not printed a line that matches %s", line)
		}
	}
}
