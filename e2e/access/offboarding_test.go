package access

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// An administrator has copied the keys of a voter and of the backups. After the commands of the guide, none of them is
// in use, and the cluster can be restored with the new password.
func TestAdministratorLeaves(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	repository, password := harness.ResticPlace(t)
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.Voters = 1 })
	n, dir := m.Nodes[0], t.TempDir()
	joining, err := n.API.CreateJoinToken(ctx, client.Write{}, core.JoinTokenRequest{})
	harness.FailOn(t, err)

	values := strings.NewReplacer("NEW-ADDRESS", repository+"-2", "OLD-ADDRESS", repository,
		"/var/lib/instar", n.DataDir(), "NAME", "ann", "ID", joining.Token.ID, "SECRET", "word")
	run := func(script string) string {
		t.Helper()
		shell := exec.Command("sh", "-exc", "PATH="+harness.Built.Bin+":$PATH\n"+values.Replace(script))
		shell.Dir, shell.Env = dir, append(os.Environ(), n.Environment()...)
		out, err := shell.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}

	harness.FailOn(t, os.Rename(password, filepath.Join(dir, "password")))
	harness.Diary{Name: "db", Volume: "data", Word: "$WORD", More: `env = { WORD = secret.word }`}.Write(t, dir)
	run(`echo second >new-value; echo another sesame >new-password; touch new-store.env
		echo first | instar secret set word -service db
		instar apply -yes db.hcl
		instar token create ann -role admin -certificate -out .
		instar backup init OLD-ADDRESS -password-file password
		instar backup create
		instar audit export before.instar
		cp -r /var/lib/instar/identity copied`)

	page, err := os.ReadFile(filepath.Join(harness.Built.Repository, "docs/operation/offboarding.md"))
	harness.FailOn(t, err)
	for _, block := range regexp.MustCompile("(?s)```\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		script, _, restarts := strings.Cut(block[1], "systemctl restart instard")
		t.Log(run(script))
		if restarts {
			harness.FailOn(t, n.Restart(ctx))
			harness.FailOn(t, n.AwaitReady(ctx))
		}
	}

	run(`fails() { if "$@"; then exit 1; fi; }
		fails cmp copied/node.key /var/lib/instar/identity/node.key
		fails openssl verify -CAfile /var/lib/instar/identity/ca.crt copied/node.crt
		openssl verify -CAfile copied/ca.crt copied/node.crt

		instar audit export after.instar
		instar audit verify before.instar -key old-signer.pub
		instar audit verify after.instar -key /var/lib/instar/signer.pub
		fails instar audit verify after.instar -key old-signer.pub
		instar node list -o json | grep -Ff /var/lib/instar/signer.pub

		restic --no-cache -r OLD-ADDRESS -p password cat masterkey >old-master
		restic --no-cache -r NEW-ADDRESS -p new-password cat masterkey >new-master
		fails cmp old-master new-master
		fails restic --no-cache -r NEW-ADDRESS -p password snapshots

		instar backup init OLD-ADDRESS -password-file password
		instar backup restore db -yes`)

	harness.FailOn(t, n.Teardown(ctx))
	harness.FailOn(t, os.RemoveAll(n.DataDir()))
	harness.FailOn(t, n.StartAgain(ctx))
	run(`instar backup restore -all -yes -repository NEW-ADDRESS -password-file new-password
		grep second /var/lib/instar/volumes/db/data/*/log`)
}
