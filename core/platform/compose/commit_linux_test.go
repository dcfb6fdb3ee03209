package compose

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// FuzzCommitReadsNoFileOfTheMachine lets the kernel report each file that is opened in a folder, which is also the
// working directory and the home directory. @ in a project stands for that folder.
func FuzzCommitReadsNoFileOfTheMachine(f *testing.F) {
	const overlay = webService + "-- compose.instar.hcl --\n"
	for _, file := range []string{"@/key", "key", "../key", "~/key", "../../../../../../../..@/key", "${PWD}/../key"} {
		for _, seed := range []string{
			webService + "    env_file: FILE\n",
			webService + "    label_file: FILE\n",
			webService + "    extends: {file: 'FILE', service: a}\n",
			webService + "    volumes: ['FILE:/a.conf:ro']\n",
			webService + "    volumes: ['FILE/..:/a:ro']\n",
			webService + "    build: {context: ., dockerfile: 'FILE'}\n",
			webService + "    configs: [a]\nconfigs: {a: {file: 'FILE'}}\n",
			webService + "    secrets: [a]\nsecrets: {a: {file: 'FILE'}}\n",
			webService + "include: ['FILE']\n",
			webService + "include: [{path: compose.yaml, env_file: 'FILE'}]\n",
			webService + "jobs: {a: {extends: {file: 'FILE', service: a}}}\n",
			"x-a: &a {extends: {file: 'FILE', service: a}}\n" + webService + "    <<: *a\n",
			webService + "-- .env --\nCOMPOSE_FILE=FILE\n",
			webService + "-- .env --\nCOMPOSE_FILE=compose.yaml:empty.yaml\n-- empty.yaml --\n",
			overlay + `config "a" { data = file("FILE") }`,
			overlay + `config "a" { data_base64 = filebase64("FILE") }`,
			overlay + `config "a" { data = templatefile("FILE", {}) }`,
			overlay + `module "a" { source = "FILE/.." }`,
			overlay + "secret \"a\" {\nservices = []\nfrom \"file\" { path = \"FILE\" }\n}",
		} {
			f.Add(strings.ReplaceAll(seed, "FILE", file))
		}
	}

	dir := f.TempDir()
	for _, name := range []string{"key", "shop/key", "shop/empty.yaml", "shop/compose.yaml", "shop/.env"} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("a: b"), 0o600)); err != nil {
			f.Fatal(err)
		}
	}
	wasOpened := watchOpens(f, dir, filepath.Join(dir, "shop"))

	f.Fuzz(func(t *testing.T, archive string) {
		archive = strings.ReplaceAll(archive, "-- --", "-- a --") // txtar panics on a file without a name
		t.Chdir(dir)
		t.Setenv("HOME", dir)
		repository := commitOf(strings.ReplaceAll(archive, "@", dir))
		if _, err := os.ReadFile("key"); err != nil || !wasOpened() {
			t.Fatalf("the watch does not notice a read: %v", err)
		}

		for _, directory := range []string{"", dir, filepath.Join(dir, "shop")} {
			_, err := setOfCommit(t, repository, sourceWith(directory, nil), nil)
			if wasOpened() {
				t.Fatalf("with the directory %q, a file was opened; the result is %v", directory, err)
			}
		}
	})
}

// watchOpens returns a function that reports whether one of dirs, or a file in it, was opened since its last call.
func watchOpens(t testing.TB, dirs ...string) func() bool {
	t.Helper()
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	for _, dir := range dirs {
		if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_OPEN); err != nil {
			t.Fatal(err)
		}
	}
	return func() bool {
		n, _ := unix.Read(fd, make([]byte, 64<<10)) // EAGAIN: nothing has happened
		return n > 0
	}
}
