package volumes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A copy is compared before it is trusted (I17).
func TestDamagedCopy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"move on ext4":  func(r *harness.Replicated) { movesToDamagedCopy(r, "ext4") },
		"move on btrfs": func(r *harness.Replicated) { movesToDamagedCopy(r, "btrfs") },
		"verify":        verifiesManyFiles,
		"restarts":      reportsAfterRestarts,
	})
}

const goodInvoice, badInvoice = "pay 100 euros", "pay 900 euros"

// fillWithInvoices writes files into the volume, and waits until no round looks at them any more.
func fillWithInvoices(r *harness.Replicated, count int) (home, holder int) {
	home, _ = r.AwaitCopies()
	dir := r.Volumes(home, "db/data/1/invoices")
	harness.FailOn(r.T, os.Mkdir(dir, 0o755))
	for i := range count {
		harness.FailOn(r.T, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte(goodInvoice), 0o600))
	}
	for range 5 {
		_, holder = r.AwaitCopies()
	}
	return home, holder
}

// changeOneByte damages an invoice in all directories of a copy, and keeps its size and mtime.
func changeOneByte(r *harness.Replicated, holder int, name string) {
	paths, _ := filepath.Glob(r.Volumes(holder, "db/data/.replica/*/invoices/"+name)) // the pattern is valid
	for _, path := range paths {
		info, err := os.Stat(path)
		harness.FailOn(r.T, err)
		harness.FailOn(r.T, os.WriteFile(path, []byte(badInvoice), 0o600))
		harness.FailOn(r.T, os.Chtimes(path, time.Time{}, info.ModTime()))
	}
}

func wholeCopy(r *harness.Replicated, holder int) string {
	return r.Volumes(holder, "db/data/.replica/"+volumedir.Dir(r.Volumes(holder, "")).ReadHeld("db").Slot)
}

// wantInvoice checks the number and the content of the files of a pattern.
func wantInvoice(r *harness.Replicated, pattern string, count int, want string) {
	r.T.Helper()
	paths, _ := filepath.Glob(pattern) // the pattern is valid
	if len(paths) != count {
		r.T.Fatalf("%s matches %q, want %d files", pattern, paths, count)
	}
	for _, path := range paths {
		if got, err := os.ReadFile(path); string(got) != want {
			r.T.Fatalf("%s has %q, want %q: %v", path, got, want, err)
		}
	}
}

func movesToDamagedCopy(r *harness.Replicated, system string) {
	mountEverywhere(r, system)
	r.Deploy(frequent)
	c := r.StartClerks()
	_, holder := fillWithInvoices(r, 3)
	if system == "btrfs" { // its copy is read-only, and each round replaces it
		r.Deploy("copies = 2\ncopy_every = \"10m\"\nmax_loss = \"20m\"")
		r.AwaitVolume("the rounds rest", func(v *core.VolumeView) bool { return v.Copies[0].Age.Std() > 8*time.Second })
		slots, _ := filepath.Glob(r.Volumes(holder, "db/data/.replica/*")) // the pattern is valid
		for _, slot := range slots {
			harness.Execute(r.T, "btrfs", "property", "set", "-f", "-ts", slot, "ro", "false")
		}
	}
	changeOneByte(r, holder, "1")

	out := r.Must("volume", "move", "db", "-to", r.Names[holder], "-yes")
	c.Judge(time.Now())
	wantInvoice(r, r.Volumes(holder, "db/data/2/invoices/*"), 3, goodInvoice)
	wantInvoice(r, r.Volumes(holder, ".differing/db/*/db/data/invoices/*"), 1, badInvoice)
	if !strings.Contains(out, `"db/data/invoices/1" has other content`) {
		r.T.Errorf("the move says:\n%s", out)
	}
	r.Says("has differed", "status")
	r.Says("last verified", "volume", "show", "db/data")
	r.T.Log(out)
}

// reportsAfterRestarts damages each side before its instard restarts, after which the rounds read all files.
func reportsAfterRestarts(r *harness.Replicated) {
	mountEverywhere(r, "ext4")
	r.Deploy(frequent)
	r.StartClerks()
	home, holder := fillWithInvoices(r, 3)
	restart := func(i int) {
		harness.FailOn(r.T, r.Nodes[i].Kill())
		harness.FailOn(r.T, os.WriteFile(r.Volumes(home, "db/data/1/invoices/new-"+r.Names[i]), nil, 0o600))
		harness.FailOn(r.T, r.Nodes[i].StartAgain(r.Ctx))
	}

	changeOneByte(r, holder, "1")
	restart(holder)
	r.Says(`"db/data/invoices/1" has other content`, "status")
	for range 3 {
		r.AwaitCopies()
	}
	wantInvoice(r, r.Volumes(holder, "db/data/.replica/*/invoices/1"), 2, goodInvoice)
	wantInvoice(r, r.Volumes(holder, ".differing/db/*/db/data/invoices/*"), 1, badInvoice)

	rot(r, r.Volumes(home, "db/data/1/invoices/2"))
	restart(home)
	r.Says(`"db/data/invoices/2" has other content`, "status")
	wantInvoice(r, r.Volumes(holder, ".differing/db/*/db/data/invoices/2"), 1, goodInvoice)

	// The files are a problem until they are deleted.
	_, command := r.AwaitAdvice(core.ProblemDataSetAside, "rm -r")
	r.Says("keeps 1 MiB of files", "status")
	harness.Execute(r.T, "sh", "-c", command)
	r.AwaitProblems("nothing is set aside", func(all []core.Risk) bool {
		return !slices.ContainsFunc(all, func(p core.Risk) bool { return p.Code == core.ProblemDataSetAside })
	})
}

// rot changes an invoice in the disk image of the test, below its file system, so that no time changes.
func rot(r *harness.Replicated, path string) {
	harness.Execute(r.T, "sh", "-ec", `
		device=$(findmnt -no SOURCE -T "$1" | grep -o '^/dev/loop[0-9]*')
		sector=$(filefrag -sv -b512 "$1" | awk '$1 == "0:" { print $4 + 0 }')
		printf %s "$2" | dd of="$(losetup -nO BACK-FILE "$device")" seek="$sector" conv=notrunc,nocreat
		dd if="$1" iflag=nocache count=0`, "-", path, badInvoice)
	wantInvoice(r, path, 1, badInvoice)
}

// verifiesManyFiles damages a copy whose rounds visit only what the volume's programs change.
func verifiesManyFiles(r *harness.Replicated) {
	mountEverywhere(r, "ext4")
	r.Deploy(frequent)
	c := r.StartClerks()
	home, holder := fillWithInvoices(r, 2100)
	r.At = holder
	r.Says("never verified", "cluster", "check")
	r.T.Log(r.Must("volume", "verify", "db"))

	harness.FailOn(r.T, os.Remove(filepath.Join(wholeCopy(r, holder), "invoices/7")))
	out, err := r.Nodes[r.At].CLI(r.Ctx, "volume", "verify", "db")
	exit, _ := errors.AsType[*exec.ExitError](err)
	if exit == nil || exit.ExitCode() != 1 || !strings.Contains(out, `"db/data/invoices/7" is missing`) {
		r.T.Fatalf("got %v:\n%s", err, out)
	}
	wantInvoice(r, r.Volumes(holder, "db/data/.replica/*/invoices/7"), 2, goodInvoice)
	r.Says("copy_differed", "status", "-o", "json")
	r.Says("last verified", "cluster", "check")
	r.T.Log(out, r.Must("status"), r.Must("volume", "show", "db/data"))

	r.Must("volume", "verify", "db")
	if status := r.Must("status"); strings.Contains(status, "differed") {
		r.T.Errorf("the problem outlasts a comparison that found nothing:\n%s", status)
	}

	// A request outlasts the leader.
	leader, err := r.Leader(r.Ctx)
	harness.FailOn(r.T, err)
	_, err = r.Nodes[r.At].API.VerifyVolumes(r.Ctx, client.Write{}, "db")
	harness.FailOn(r.T, err)
	harness.FailOn(r.T, r.Nodes[leader].Kill())
	harness.FailOn(r.T, r.Nodes[leader].StartAgain(r.Ctx))
	r.AwaitVolume("the comparison has ended", func(v *core.VolumeView) bool { return v.Copies[0].Requested.IsZero() })

	// The schedule needs no operator.
	file := r.Nodes[holder].DataDir() + ".hcl"
	config, err := os.ReadFile(file)
	harness.FailOn(r.T, err)
	often := strings.Replace(string(config), `bandwidth = "10MiB"`, `verify_every = "10s"`, 1)
	harness.FailOn(r.T, os.WriteFile(file, []byte(often), 0o600))
	harness.FailOn(r.T, r.Nodes[holder].Restart(r.Ctx))
	for range 3 {
		r.AwaitCopies()
	}
	changeOneByte(r, holder, "8")
	r.Says(`"db/data/invoices/8" has other content`, "status")
	wantInvoice(r, r.Volumes(holder, "db/data/.replica/*/invoices/8"), 2, goodInvoice)
	wantInvoice(r, r.Volumes(home, "db/data/1/invoices/8"), 1, goodInvoice)
	c.Judge(time.Now())
}
