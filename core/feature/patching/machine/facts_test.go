package machine

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const status = `Package: linux-image-6.1.0-30-amd64
Status: install ok installed
Version: 6.1.126-1

Package: libc6
Status: install ok %s
Version: 2.36-9
`

// rootWith makes a machine's file system.
func rootWith(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func debianWith(kernel, build, state string, more map[string]string) map[string]string {
	files := map[string]string{
		"etc/os-release":            "NAME=\"Debian GNU/Linux\"\nPRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\n",
		"proc/sys/kernel/osrelease": kernel + "\n",
		"proc/version": "Linux version " + kernel +
			" (debian-kernel@lists.debian.org) (gcc-12 (Debian 12.2.0-14) 12.2.0) #1 SMP PREEMPT_DYNAMIC Debian " +
			build + " (2025-02-07)\n",
		"var/lib/dpkg/status": strings.Replace(status, "%s", state, 1), "proc/1/maps": "",
	}
	for name, text := range more {
		files[name] = text
	}
	return files
}

// withKernels is a machine with a running kernel and another one.
func withKernels(running, other string) map[string]string {
	return map[string]string{
		"proc/sys/kernel/osrelease": running, "boot/vmlinuz-" + running: "", "boot/vmlinuz-" + other: "",
	}
}

func TestRestartIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"nothing": {
			debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{
				"boot/vmlinuz-6.1.0-30-amd64": "", "boot/vmlinuz-6.1.0-9-amd64": "",
			}), "",
		},
		"packages ask for it": {debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{
			"run/reboot-required":      "*** System restart required ***\n",
			"run/reboot-required.pkgs": "libc6\nlinux-image-6.1.0-31-amd64\nlibc6\n",
		}), "it was asked for by libc6, linux-image-6.1.0-31-amd64"},
		"an administrator asks for it": {
			debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{"run/reboot-required": ""}),
			"/run/reboot-required asks for it",
		},
		"SUSE": {
			map[string]string{
				"run/reboot-needed": "", "proc/sys/kernel/osrelease": "5.14.21-150500.55.39-default", "proc/1/maps": "",
			}, "/run/reboot-needed asks for it",
		},
		"a newer kernel": {
			debianWith("6.1.0-9-amd64", "6.1.27-1", "installed", map[string]string{
				"boot/vmlinuz-6.1.0-30-amd64": "", "boot/vmlinuz-6.1.0-9-amd64": "",
			}), "kernel 6.1.0-30-amd64 is installed, and 6.1.0-9-amd64 runs",
		},
		"another build": {
			debianWith("6.1.0-30-amd64", "6.1.124-1", "installed", nil),
			"kernel 6.1.0-30-amd64 is installed in version 6.1.126-1, and 6.1.124-1 runs",
		},
		"another kind": {
			debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{
				"boot/vmlinuz-6.10.0-1-cloud-amd64": "", "boot/vmlinuz-6.15.3-liquorix-amd64": "",
			}), "",
		},
		"a cloud's own": {
			debianWith("6.18.44-fc-v5701", "", "installed", map[string]string{"boot/vmlinuz-6.1.0-30-amd64": ""}), "",
		},
		"an initial disk": {
			debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{"boot/initrd.img-6.1.0-31-amd64": ""}), "",
		},
		"Fedora": {map[string]string{
			"proc/sys/kernel/osrelease": "5.14.0-362.8.1.el9_3.x86_64", "lib/modules/5.14.0-427.13.1.el9_4.x86_64/vmlinuz": "",
			"lib/modules/5.14.0-500.1.1.el9_5.x86_64+debug/vmlinuz": "", "proc/1/maps": "",
		}, "kernel 5.14.0-427.13.1.el9_4.x86_64 is installed, and 5.14.0-362.8.1.el9_3.x86_64 runs"},
		"the first kernel of a release stays": {withKernels("4.18.0-348.7.1.el8_5.x86_64", "4.18.0-348.el8.x86_64"), ""},
		"the first update of a release": {
			withKernels("4.18.0-553.el8_10.x86_64", "4.18.0-553.5.1.el8_10.x86_64"),
			"kernel 4.18.0-553.5.1.el8_10.x86_64 is installed, and 4.18.0-553.el8_10.x86_64 runs",
		},
		"Oracle's other kernel": {withKernels("5.14.0-362.8.1.el9_3.x86_64", "5.15.0-204.147.6.2.el9uek.x86_64"), ""},
		"three digits":          {withKernels("6.12.100+deb13-amd64", "6.12.96+deb13-amd64"), ""},
		"the second build of a version": {
			withKernels("6.12.74+deb13-amd64", "6.12.74+deb13+1-amd64"),
			"kernel 6.12.74+deb13+1-amd64 is installed, and 6.12.74+deb13-amd64 runs",
		},
		"signed again": {map[string]string{
			"proc/sys/kernel/osrelease": "6.11.0-13-generic", "proc/version": "",
			"proc/version_signature": "Ubuntu 6.11.0-13.14-generic 6.11.0\n",
			"var/lib/dpkg/status": "Package: linux-image-6.11.0-13-generic\nStatus: install ok installed\n" +
				"Version: 6.11.0-13.14+2\n",
		}, ""},
		"Alpine": {map[string]string{
			"proc/sys/kernel/osrelease": "6.6.58-0-virt", "boot/vmlinuz-virt": "", "boot/vmlinuz-lts": "",
			"usr/share/kernel/virt/kernel.release": "6.6.100-0-virt\n", "usr/share/kernel/lts/kernel.release": "6.6.101-0-lts\n",
			"proc/1/maps": "7f00-7f01 r-xp 00000000 08:01 42   /lib/ld-musl-x86_64.so.1 (deleted)\n",
		}, "kernel 6.6.100-0-virt is installed, and 6.6.58-0-virt runs; the first process still uses files that were " +
			"replaced: ld-musl-x86_64.so.1"},
		"the C library": {debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{
			"proc/1/maps": "7f00-7f01 r-xp 00000000 08:01 42   /usr/lib/x86_64-linux-gnu/libc.so.6 (deleted)\n" +
				"7f02-7f03 r-xp 0 08:01 43 /usr/lib/x86_64-linux-gnu/libcap.so.2 (deleted)\n" +
				"7f04-7f05 rw-s 0 00:01 1 /memfd:x (deleted)\n",
		}), "the first process still uses files that were replaced: libc.so.6"},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := readFacts(rootWith(t, c.files), true, facts{})
			if got := strings.Join(f.restart, "; "); err != nil || got != c.want {
				t.Errorf("%q, error %v, not %q", got, err, c.want)
			}
		})
	}
}

// After an interrupted installation, a node must not run services.
func TestInterruptedInstallation(t *testing.T) {
	root := rootWith(t, debianWith("6.1.0-30-amd64", "6.1.126-1", "half-configured", nil))
	f, err := readFacts(root, true, facts{})
	if err != nil || f.system != "Debian GNU/Linux 12 (bookworm)" ||
		f.broken != "the installation of libc6 was interrupted: `dpkg --configure -a` finishes it" {
		t.Errorf("%+v, error %v", f, err)
	}
}

// A dpkg that is killed has not changed its database. An installation that is still running is not interrupted.
func TestKilledDpkg(t *testing.T) {
	root := rootWith(t, map[string]string{
		"var/lib/dpkg/status": "", "var/lib/dpkg/updates/tmp.i": "", "var/lib/dpkg/info/format": "1\n",
		"slow/DEBIAN/control":  "Package: slow\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: test\n",
		"slow/DEBIAN/postinst": "#!/bin/sh\necho configuring\nread -r line\n",
	})
	build := exec.Command("sh", "-c", "chmod -R 755 slow && dpkg-deb -b slow slow.deb")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	dpkg := exec.CommandContext(t.Context(), "dpkg", "--root", root, "--log", os.DevNull,
		"--force-script-chrootless,not-root,bad-path", "-i", filepath.Join(root, "slow.deb"))
	dpkg.Stderr = os.Stderr
	_, errIn := dpkg.StdinPipe() // Wait closes it, which ends the script
	out, errOut := dpkg.StdoutPipe()
	if err := errors.Join(errIn, errOut, dpkg.Start()); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Text() != "configuring"; {
		if !lines.Scan() {
			t.Fatalf("dpkg has ended: %v", dpkg.Wait())
		}
	}
	running, err := readFacts(root, true, facts{})
	if err != nil || running.broken != "" {
		t.Errorf("while dpkg runs: %q, error %v", running.broken, err)
	}
	if err := dpkg.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = dpkg.Wait() // it was killed
	if f, err := readFacts(root, false, running); err != nil ||
		!strings.Contains(f.broken, "the installation of slow was interrupted") {
		t.Errorf("after the kill: %q, error %v", f.broken, err)
	}
}

// The digest depends on the installed packages and the running kernel. The copy for the scanner has the same one.
func TestDigestOfPackages(t *testing.T) {
	files := debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", nil)
	first, again := rootWith(t, files), rootWith(t, files)
	one, err := digestOf(first)
	if err != nil {
		t.Fatal(err)
	}
	if two, err := copyPackages(again, t.TempDir()); err != nil || one != two {
		t.Errorf("%s and %s, error %v", one, two, err)
	}
	files["proc/sys/kernel/osrelease"] = "6.1.0-31-amd64"
	if other, err := digestOf(rootWith(t, files)); err != nil || other == one {
		t.Errorf("another kernel has the same digest, error %v", err)
	}
	if none, err := digestOf(t.TempDir()); err != nil || none != "" {
		t.Errorf("without a package manager: %q, error %v", none, err)
	}
}
