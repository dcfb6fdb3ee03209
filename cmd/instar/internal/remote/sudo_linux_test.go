package remote

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

const testPassword = ` it's "$odd" \n`

// machineSSH runs its command as ops, with the real sudo, in namespaces that have their own /etc and no network. The
// machine "free" needs no password. pam_faillock records the failures of all machines in one file.
const machineSSH = `#!/bin/sh
echo "$*" >>"$LAB/log"
while [ "$1" != -- ]; do shift; done
[ -n "$3" ] || exit 0
exec 9>>"$LAB/running"; flock -s 9
exec unshare --mount --net sh -ec '
mount -t tmpfs none /run; mkdir /run/upper /run/work
mount -t overlay none -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc
echo ops:x:4711:4711::/:/bin/sh >>/etc/passwd
echo "ops:$(busybox mkpasswd -m sha512 <"$LAB/password"):20000::::::" >>/etc/shadow
faillock="pam_faillock.so dir=$LAB/failures nodelay"
printf "%s\n" "auth required $faillock preauth" "auth sufficient pam_unix.so nodelay" \
  "auth [default=die] $faillock authfail" "account required pam_permit.so" \
  "session required pam_permit.so" >/etc/pam.d/sudo
[ "$0" != free ] || tag=NOPASSWD:
printf "%s\n" "Defaults !syslog, !fqdn, !lecture, timestamp_timeout=0, logfile=$LAB/log, loglinelen=0" \
  "ops ALL=(ALL) $tag ALL" >/etc/sudoers
exec setpriv --reuid 4711 --regid 4711 --clear-groups sh -c "$1"' "$2" "$3"
`

func TestSudoWithAPassword(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Program(t, "sudo")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	must(os.WriteFile(filepath.Join(dir, "ssh"), []byte(machineSSH), 0o700))
	must(os.WriteFile(filepath.Join(dir, "password"), []byte(testPassword+"\n"), 0o600))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("LAB", dir)

	for _, typed := range []string{testPassword, "$odd but wrong"} {
		shell, err := Open()
		must(err)
		questions := 0
		shell.AskPassword = func(string) (string, error) {
			questions++
			return typed + "\n", nil
		}

		isRight := typed == testPassword
		for _, machine := range []string{"n1", "free", "n2", "n1"} {
			out, err := shell.Run(t.Context(), machine, Script{Text: "id -u; cat", Input: strings.NewReader("a\nb\nc\n")})
			if (out == "0\na\nb\nc\n") != isRight || (err == nil) != isRight {
				t.Errorf("%s with %q: %q, %v", machine, typed, out, err)
			}
		}
		if err := shell.Lock("n2", "/run/lock"); (err == nil) != isRight || questions != 1 {
			t.Errorf("with %q: %d questions; the lock: %v", typed, questions, err)
		}
		shell.Close()
	}

	data, err := os.ReadFile(filepath.Join(dir, "log"))
	must(err)
	if strings.Contains(string(data), "$odd") {
		t.Errorf("a password is in the log or the arguments:\n%s", data)
	}

	const recordSize = 64
	must(exec.CommandContext(t.Context(), "flock", filepath.Join(dir, "running"), "true").Run()) // the last sudo has ended
	data, err = os.ReadFile(filepath.Join(dir, "failures", "ops"))
	if err != nil || len(data) != recordSize {
		t.Errorf("pam_faillock has counted %d failures for one wrong password: %v", len(data)/recordSize, err)
	}
}
