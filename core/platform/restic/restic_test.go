package restic

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRepository(t *testing.T) {
	soak.Slow(t)
	need.Program(t, "restic")
	t.Setenv("RESTIC_PASSWORD_FILE", "/of/another/repository")
	ctx, source := t.Context(), t.TempDir()
	r := &Repository{Access: Access{Address: t.TempDir(), Password: "first"}}
	if _, err := r.ID(ctx); !errors.Is(err, ErrNoRepository) {
		t.Fatalf("an empty directory: %v", err)
	}
	must(t, r.Init(ctx))
	wrong := Repository{Access: Access{Address: r.Address, Password: "second"}}
	if _, err := wrong.ID(ctx); !errors.Is(err, ErrWrongPassword) {
		t.Fatalf("another password: %v", err)
	}
	added, err := r.AddKey(ctx, "nodes", "second")
	if err != nil || added.KeyHint == "" {
		t.Fatalf("AddKey: %+v, %v", added, err)
	}
	r.Access = added

	must(t, os.WriteFile(filepath.Join(source, "-rows"), []byte("1 2 3"), 0o600))
	if _, err := r.Backup(ctx, Source{Dir: source, Paths: []string{"-rows", "gone"}}); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("a path that does not exist: %v", err)
	}
	saved, err := r.Backup(ctx, Source{Dir: source, Paths: []string{"-rows"}, Host: "n1", Tags: []string{"a", "b=c d"}})
	must(t, err)
	all, err := r.Snapshots(ctx, "a")
	if err != nil || len(all) != 1 || all[0].Value("b") != "c d" || !strings.HasPrefix(all[0].ID, saved.ID) {
		t.Fatalf("Snapshots: %+v, %v", all, err)
	}
	var rows bytes.Buffer
	if err := r.Dump(ctx, saved.ID, "/-rows", &rows); err != nil || rows.String() != "1 2 3" {
		t.Fatalf("Dump: %q, %v", &rows, err)
	}

	holder := exec.Command("restic", "--no-cache", "backup", "--stdin")
	holder.Env = r.environment()
	_, err = holder.StdinPipe()
	must(t, errors.Join(err, holder.Start()))
	t.Cleanup(func() { _ = holder.Process.Kill() })
	waittest.Until(t, "restic has a lock", func() bool {
		locks, _ := filepath.Glob(filepath.Join(r.Address, "locks", strings.Repeat("?", 64)))
		return len(locks) > 0
	})
	if err := r.Prune(ctx); !errors.Is(err, errLocked) {
		t.Fatalf("with the lock of a running process: %v", err)
	}
	_, err = r.Check(ctx, Share{Percent: 100}, func() { _, _ = holder.Process.Kill(), holder.Wait() })
	must(t, err)
}

func TestWithoutRestic(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, err := (&Repository{}).ID(t.Context())
	if e, _ := core.AsError(err); e == nil || !strings.Contains(e.Hint, "install restic") {
		t.Errorf("got %v", err)
	}
}

func TestValidate(t *testing.T) {
	for _, c := range []struct{ address, variable, refusal string }{
		{"/mnt/my backups", "RESTIC_COMPRESSION", ""},
		{"s3:https://store.example/b", "AWS_SECRET_ACCESS_KEY", ""},
		{"sftp:me@host:/b", "https_proxy", ""},
		{"backups", "AWS_PROFILE", "not the address"},
		{"s3://bucket?region=x", "AWS_PROFILE", "not the address"},
		{"https://me:hidden@host/", "AWS_PROFILE", "me:***@host"},
		{"/b", "LD_PRELOAD", "not a variable"},
		{"/b", "RESTIC_PASSWORD_COMMAND", "not a variable"},
	} {
		err := (&Access{Address: c.address, Password: "p", Env: map[string]string{c.variable: "1"}}).Validate()
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestErrorsHaveNoSecrets(t *testing.T) {
	r := Repository{Access: Access{Env: map[string]string{"AZURE_ACCOUNT_SAS": "sig=hidden"}}}
	var said messages
	said.add([]byte(`Fatal: Get "https://me:hid@den@host/?sig=hidden": refused`))
	said.add([]byte("github.com/restic/restic/internal/backend/rest.(*Backend).Save"))
	want := `restic backup: Get "https://me:***@host/?$AZURE_ACCOUNT_SAS": refused`
	if err := r.explain("backup", &said, errors.New("exit status 1")); err.Error() != want {
		t.Errorf("got %v", err)
	}
}
