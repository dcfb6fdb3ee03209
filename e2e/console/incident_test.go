package console

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// startWithData starts three voters, and a service with a volume on n2 for each set of attributes. Its program prints
// the rows that it finds at its start.
func startWithData(t *testing.T, volumes map[string]string, prepare ...func(*cluster, *testing.T)) *cluster {
	need.Root(t)
	c := startCluster(t, node.ClusterOptions{Voters: 3, Member: `node_grace = "15s"`})
	for _, step := range prepare {
		step(c, t)
	}

	c.instar(t, "node", "drain", "n1")
	c.instar(t, "node", "drain", "n3")
	for name, attributes := range volumes {
		c.applyScript(t, name, "echo found $(cat data/rows).; exec sleep 3600",
			fmt.Sprintf("volume \"data\" {\npath = \"data\"\n%s\n}", attributes))
		c.writeRows(t, name, "first")
	}
	c.instar(t, "node", "drain", "-undo", "n1")
	c.instar(t, "node", "drain", "-undo", "n3")
	return c
}

func (c *cluster) writeRows(t *testing.T, service, rows string) {
	v, err := c.api.Volume(t.Context(), service, "data")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(v.Directory, "rows"), []byte(rows), 0o644))
}

// wantOneEntry checks that the status begins with a cause, and has all problems of services and voters below it.
func (c *cluster) wantOneEntry(t *testing.T, cause string) {
	t.Helper()
	out, err := c.Nodes[0].CLI(t.Context(), "status")
	check(t, err)
	_, problems, _ := strings.Cut(out, "\n")
	if !strings.HasPrefix(problems, "! "+cause) || regexp.MustCompile(`(?m)^! (service|no further)`).MatchString(out) {
		t.Errorf("the status is not one entry for %q:\n%s", cause, out)
	}
}

// confirmOff confirms a dialog that cannot be sent before the user says that the node is off.
func (p *tab) confirmOff(label string) {
	p.t.Helper()
	p.checkLayouts()
	p.await(`!document.querySelector('dialog form').checkValidity()`)
	p.eval(`document.getElementsByName('off')[0].click()`)
	p.click(label)
}

// From the overview, one service of a dead node comes back from its copy, and one from a backup.
func TestRecoveryOfADeadNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startWithData(t, map[string]string{"db": "copies = 2\ncopy_every = \"1s\"", "files": ""})
	c.initBackups(t)
	c.instar(t, "backup", "create")
	c.instar(t, "backup", "drill")
	c.writeRows(t, "db", "second")
	c.writeRows(t, "files", "second")
	c.applyScript(t, "wiki", "exec sleep 3600", `volume "data" { path = "data" }
  constraint {
    attribute = "node.name"
    value     = "n3"
  }`)
	c.awaitScreen(t, []string{"volume", "show", "db/data"}, "current")
	c.instar(t, "volume", "verify", "db")

	b := startBrowser(t)
	p := b.open(t, c.console(0)+"#token="+c.admin)
	p.click("Volumes")
	p.see("Last drill wiki/data unprotected n3", "db/data backed up n2", "last verified", "data not checked")
	p.checkLayouts()
	p.click("db/data")
	p.see("Verify the copies", "last verified")
	p.checkLayouts()
	p.visit("nodes/n3")
	p.see("wiki/data", "Memory")
	p.checkLayouts()

	check(t, c.Nodes[1].Kill())
	const cause = "node n2 is down; db and files have no healthy instance"
	c.seeProblem(p, cause)
	c.wantOneEntry(t, cause)
	p.await(`document.querySelector('.concerns > li').innerText.match(/Recover db.*Recover files.*from this$/s)`)
	p.seeNo("no further voter")
	p.checkLayouts()
	p.click("Select n2")
	p.click("Open n2")
	p.see("Remove n2", "files/data unavailable")
	p.checkLayouts()

	t.Run("viewer", func(t *testing.T) {
		token, err := c.api.CreateToken(t.Context(), client.Write{},
			client.NewToken{Name: "wall", Role: core.AccessViewer, Services: []string{"db"}, LimitReads: true})
		check(t, err)
		p := b.open(t, c.console(0)+"#token="+token.Text)
		for _, view := range []string{"", "nodes/n2"} {
			p.visit(view)
			p.see("node n2 is down; db has no healthy instance")
			p.await(`!/Recover|Remove|service files|files\/data/.test(` + pageText + `)`)
		}
	})

	t.Run("operator", func(t *testing.T) {
		p := b.open(t, c.console(0)+"#token="+c.token(t, "ann", core.AccessOperator))
		p.click("Recover files")
		p.see("Only an administrator can remove a node")
		p.await(`!document.querySelector('dialog [type=submit]')`)
		p.click("Cancel")

		p.click("Recover db")
		p.see("Fail over db from n2", "This loses up to")
		p.confirmOff("Fail over")
		p.see("node n2 is down; files has no healthy instance", "and lost up to")
		p.checkLayouts()
	})
	c.awaitScreen(t, []string{"logs", "db"}, "found second.")

	p.visit("")
	p.click("Recover files")
	p.see("Remove n2, then restore files", "files/data has the backup of", "db loses the snapshot")
	p.confirmOff("Remove n2")
	p.see("Restore files from the backup", "gets the data of")
	p.checkLayouts()
	p.confirm("Restore backup", "n2 has burnt")
	p.see("restore files succeeded")
	c.awaitScreen(t, []string{"logs", "files"}, "found first.")
	p.checkLayouts()

	p.visit("")
	p.see("db healthy", "files healthy")
	p.seeNo("Recover")
}

// The loss of an automatic failover outlasts the return of the node and the next move. It ends when an operator
// accepts it, or restores the writes.
func TestLostWrites(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const auto = "copies = 2\ncopy_every = \"2s\"\nfailover = \"auto\""
	volumes := map[string]string{"db": auto, "mail": auto, "queue": auto}
	c := startWithData(t, volumes)
	for name := range volumes {
		c.awaitScreen(t, []string{"volume", "show", name + "/data"}, "current")
	}

	check(t, c.Nodes[1].Kill())
	c.writeRows(t, "db", "second")
	for name := range volumes {
		c.awaitScreen(t, []string{"logs", name}, "found first.")
	}
	c.awaitScreen(t, []string{"status"}, "service db has failed over from n2", "those after", "on the disk of n2")
	c.wantOneEntry(t, "node n2 is down")
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.see("service db has failed over from n2", "Accept the loss")
	p.checkLayouts()

	check(t, c.Nodes[1].StartAgain(t.Context()))
	c.awaitScreen(t, []string{"status", "db"}, "they are in snapshot")
	c.expectExit(t, 1, "writes_lost", "status", "-check")

	p.visit("services/mail/data")
	p.see("they are in snapshot", "It lost up to")
	p.checkLayouts()
	p.change("Accept the loss")
	p.seeNo("Accept the loss")

	// A node that returns takes instances only when its heartbeats have lasted.
	if !eventually(func() bool {
		out, err := c.Nodes[0].CLI(t.Context(), "status")
		return err == nil && !strings.Contains(out, "node n2 is")
	}) {
		t.Fatal("n2 has not returned")
	}
	c.instar(t, "volume", "move", "queue", "-to", "n2", "-yes")
	c.expectExit(t, 0, "has lost up to", "volume", "accept-loss", "queue", "-yes")
	c.expectExit(t, 0, "left by the failover", "volume", "snapshot", "list", "queue")

	out, _ := c.Nodes[0].CLI(t.Context(), "status", "db")
	hint := regexp.MustCompile("`instar (.*?)` brings them back").FindStringSubmatch(out)
	if hint == nil {
		t.Fatalf("the loss of db has ended with the others:\n%s", out)
	}
	c.instar(t, append(strings.Fields(hint[1]), "-yes")...)
	c.awaitScreen(t, []string{"logs", "db"}, "found second.")
	p.visit("")
	p.seeNo("and lost")
}

// mountDisks puts the volumes on ext4. On tmpfs, each sync reads all files, so no damage lasts until a comparison.
func (c *cluster) mountDisks(t *testing.T) {
	need.Program(t, "mkfs.ext4")
	for _, n := range c.Nodes {
		dir := filepath.Join(n.DataDir(), "volumes")
		check(t, os.MkdirAll(dir, 0o711))
		_, err := output(".", "sh", "-ec", `truncate -s 512M "$0"; mkfs.ext4 -q "$0"; mount -o loop "$0" "$1"`,
			n.DataDir()+".img", dir)
		check(t, err)
		t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	}
}

// A damaged copy is shown and repaired. The service starts from it also after its node was removed.
func TestVerifyAndRemoveButtons(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startWithData(t, map[string]string{"db": "copies = 3\ncopy_every = \"1s\""}, (*cluster).mountDisks)
	c.awaitScreen(t, []string{"volume", "show", "db/data"}, "n1   current", "n3   current")
	p := startBrowser(t).open(t, c.console(0)+"#token="+c.admin)
	p.visit("services/db/data")
	p.change("Verify the copies")
	p.seeNo("never verified")

	// The size and the time stay, but syncs repair the file for as long as it is new.
	if !eventually(func() bool {
		_, _ = output(c.Nodes[0].DataDir(), "find", "volumes/db", "-name", "rows", "-exec", "sh", "-c",
			`at=$(stat -c %y "$0"); printf frost >"$0"; touch -d "$at" "$0"`, "{}", ";") // a sync may rename its directory
		out, _ := c.Nodes[0].CLI(t.Context(), "volume", "verify", "db")
		return strings.Contains(out, "has differed")
	}) {
		t.Fatal("no comparison finds the damage")
	}
	p.see("The copy on n1 differed")
	p.seeNo("a comparison runs")
	p.checkLayouts()

	check(t, c.Nodes[1].Kill())
	p.visit("nodes/n2")
	p.see("node n2 is down")
	p.checkLayouts()
	p.click("Remove n2")
	p.see("db/data has a copy on n1 and a copy on n3")
	p.confirmOff("Remove n2")
	p.click("Close")
	p.visit("")
	p.see("is not in the cluster any more")
	p.click("Recover db")
	p.see("Fail over db from n2")
	p.confirmOff("Fail over")
	c.awaitScreen(t, []string{"logs", "db"}, "found first.")
}
