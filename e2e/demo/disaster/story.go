package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/e2e/lib/machine"
)

// The commands that the README shows.
const (
	apply    = "apply -upload compose.yaml"
	initRepo = "backup init " + repository + " -password-file password"
	schedule = "backup schedule nightly -at @daily -keep-daily 14 -drill"
	checkAll = "cluster check"
)

const reportFile = "report.html"

// day is the state of the story.
type day struct {
	site
	began     time.Time
	release   int
	customers *customers
	ledger    ledger
	results   []result
}

// event is a row of the table. play returns what instar has predicted for it.
type event struct {
	name string
	play func(*day, context.Context) (prediction, error)
}

const dataEvent = "power cut: the data's machine"

var events = []event{
	{"a rehearsed release", (*day).releaseRehearsed},
	{"power cut: the address's machine", (*day).loseAddress},
	{dataEvent, (*day).loseDatabase},
	{"a release while that is dead", (*day).releaseDegraded},
	{"a backup and its drill", (*day).drill},
	{"the site is lost, and restored", (*day).loseSite},
}

func (d *day) title(text string) {
	fmt.Printf("\n== %s  %s\n", time.Since(d.began).Round(time.Second), text)
}

// play tells the story. It goes on after an event that has cost too much, so that the table is complete.
func (d *day) play(ctx context.Context) error {
	d.title("a compose file is applied behind one address")
	if err := d.deploy(ctx); err != nil {
		return err
	}

	d.customers = newCustomers(d.lab)
	if err := d.customers.awaitLine(ctx, "release", "1"); err != nil {
		return err
	}
	d.title(fmt.Sprintf("from now on, customers place an order with an upload every %s", orderEvery))
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	d.ledger.confirmed = time.Now()
	go d.customers.run(ctx)
	if _, err := d.customers.awaitSteady(ctx); err != nil {
		return err
	}

	for _, e := range events {
		d.title(e.name)
		if err := d.playEvent(ctx, e); err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
	}

	d.title("the report for the auditor")
	return d.report(ctx)
}

// playEvent plays an event, waits until the whole shop works, and counts what it still has.
func (d *day) playEvent(ctx context.Context, e event) error {
	predicted, err := e.play(d, ctx)
	if err != nil {
		return err
	}

	orders, err := d.customers.awaitSteady(ctx)
	if err != nil {
		return err
	}
	if err := d.customers.awaitLine(ctx, "release", strconv.Itoa(d.release)); err != nil {
		return err
	}
	if err := d.customers.awaitLine(ctx, "invoices", fmt.Sprint(len(orders)-1, d.release)); err != nil {
		return fmt.Errorf("the worker: %w", err)
	}

	stored := map[store]map[string]bool{}
	for _, data := range stores {
		stored[data], err = d.customers.read(ctx, data.page)
		if err != nil {
			return err
		}
	}

	r := d.ledger.measure(orders, stored)
	r.event, r.predicted = e.name, predicted
	d.results = append(d.results, r)
	fmt.Print("\n", formatTable([]result{r}))
	return nil
}

func (d *day) buildNext(ctx context.Context) error {
	d.release++
	return d.build(ctx, strconv.Itoa(d.release))
}

func (d *day) deploy(ctx context.Context) error {
	if err := d.prepareLaptop(ctx); err != nil {
		return err
	}
	if err := d.buildNext(ctx); err != nil {
		return err
	}
	if err := d.instar(ctx, apply+" -yes", initRepo, schedule); err != nil {
		return err
	}

	if err := d.gatherData(ctx); err != nil {
		return err
	}
	if err := d.awaitRedundancy(ctx); err != nil {
		return err
	}
	return d.instar(ctx, checkAll)
}

// gatherData puts both volumes on one machine without the address, so that every run has the same two power cuts.
func (d *day) gatherData(ctx context.Context) error {
	holder, err := d.addressHolder(ctx)
	if err != nil {
		return err
	}
	target := "n1"
	if holder == target {
		target = "n2"
	}

	for _, data := range stores {
		current, err := d.nodeOf(ctx, data)
		if err != nil {
			return err
		}
		if current == target {
			continue
		}
		if err := d.instar(ctx, "volume move "+data.service+" -to "+target+" -yes"); err != nil {
			return err
		}
	}
	return nil
}

func (d *day) releaseRehearsed(ctx context.Context) (prediction, error) {
	if err := d.buildNext(ctx); err != nil {
		return prediction{}, err
	}

	// That is what the exit code 0 of a rehearsal says.
	p := prediction{text: "rehearsal: the change and its rollback work"}
	return p, d.instar(ctx, "backup create", apply+" -rehearse", apply+" -yes")
}

func (d *day) loseAddress(ctx context.Context) (prediction, error) {
	holder, err := d.addressHolder(ctx)
	if err != nil {
		return prediction{}, err
	}
	p, err := d.pullPlug(ctx, holder)
	if err != nil {
		return p, err
	}

	if _, err := d.customers.awaitSteady(ctx); err != nil {
		return p, err
	}
	if err := d.instar(ctx, "address list"); err != nil {
		return p, err
	}

	d.title(holder + " gets its power back, because three machines can lose only one at a time")
	if err := d.machine(holder).PowerOn(ctx); err != nil {
		return p, err
	}
	if err := d.cluster.Node(holder).Start(ctx); err != nil {
		return p, err
	}
	return p, d.awaitRedundancy(ctx)
}

func (d *day) loseDatabase(ctx context.Context) (prediction, error) {
	name, err := d.nodeOf(ctx, database)
	if err != nil {
		return prediction{}, err
	}
	return d.pullPlug(ctx, name)
}

// pullPlug asks what the loss of a node would cost, and cuts its power at once.
func (d *day) pullPlug(ctx context.Context, name string) (prediction, error) {
	asked := time.Now()
	findings, err := d.check(ctx, name)
	if err != nil {
		return prediction{}, err
	}
	p, err := predictNodeLoss(asked, findings)
	if err != nil {
		return p, err
	}

	d.title(name + " loses its power; no operator acts")
	err = d.machine(name).PowerOff(ctx)
	p.struck = time.Now()
	return p, err
}

func (d *day) releaseDegraded(ctx context.Context) (prediction, error) {
	if err := d.buildNext(ctx); err != nil {
		return prediction{}, err
	}
	return prediction{}, d.instar(ctx, "node list", apply+" -yes")
}

// drill first removes the dead node, because a backup without the configuration of a member is not complete.
func (d *day) drill(ctx context.Context) (prediction, error) {
	dead := d.machines[slices.IndexFunc(d.machines, (*machine.Machine).IsOff)]
	return prediction{}, d.instar(ctx, "cluster remove "+dead.Name+" -wait", "backup create", "backup drill")
}

func (d *day) loseSite(ctx context.Context) (prediction, error) {
	asked := time.Now()
	findings, err := d.check(ctx, "")
	if err != nil {
		return prediction{}, err
	}
	p, err := predictSiteLoss(asked, findings)
	if err != nil {
		return p, err
	}

	d.title("all machines and their disks are lost; an empty one has the backups and their password")
	var cuts errgroup.Group
	for _, m := range d.machines[:spare] {
		cuts.Go(func() error { return m.PowerOff(ctx) })
	}
	if err := cuts.Wait(); err != nil {
		return p, err
	}
	p.struck = time.Now()

	// All machines share one file system, so the new one could otherwise read the old paths.
	for _, n := range d.cluster.Nodes {
		if err := os.Rename(n.DataDir(), n.DataDir()+".lost"); err != nil {
			return p, err
		}
	}

	if _, err := d.cluster.Add(ctx); err != nil {
		return p, err
	}
	return p, d.instar(ctx, "backup restore -all -yes -repository "+repository+" -password-file password", "backup resume")
}

// report writes the report of the day, and verifies it with the node's key and against the whole log.
func (d *day) report(ctx context.Context) error {
	key := filepath.Join(d.contact().DataDir(), "signer.pub")
	err := d.instar(ctx, "report create -framework soc2 -from 24h -out "+reportFile, "audit export log.instar",
		"report verify "+reportFile+" -log log.instar -key "+key)
	if err != nil {
		return err
	}

	dir := filepath.Join(d.dir, "shop")
	_, err = machine.Execute(ctx, "cp", filepath.Join(dir, reportFile), filepath.Join(dir, "log.instar"), key, d.out)
	return err
}
