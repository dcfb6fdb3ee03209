package postgres

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// engine is an example of the guide to ensembles. Its scripts run as a client, and call the member $member.
type engine struct {
	name    string
	prepare string
	primary string // prints a member that accepts writes
	write   string // succeeds if $number is acknowledged
	read    string // prints all numbers
}

func TestRedisWithSentinel(t *testing.T) {
	soak.Only(t)
	testEngine(t, engine{
		name:    "redis",
		prepare: "env -u REDISCLI_AUTH redis-cli -h $member ping | grep NOAUTH",
		primary: "redis-cli -h $member -p 26379 sentinel get-master-addr-by-name main | grep redis-",
		write:   `printf 'sadd numbers %s\nwait 1 2000\n' $number | redis-cli -h $member | paste -s | grep -xP '1\t[12]'`,
		read:    "redis-cli -e -h $member smembers numbers",
	})
}

func TestMariaDBWithGalera(t *testing.T) {
	soak.Only(t)
	const sql = "mariadb --no-defaults -h $member -u app app -Ne "
	testEngine(t, engine{
		name:    "galera",
		prepare: sql + "'create table if not exists numbers (number int primary key)'",
		primary: sql + "'select @@wsrep_node_name'",
		write:   sql + `"insert into numbers values ($number)"`,
		read:    sql + "'set wsrep_sync_wait = 1; select number from numbers'",
	})
}

const engineClient = `service "client" {
  instances = "every_node"
  names     = { %s = %[1]q }
  compute "process" { command = ["tail", "-f", "/dev/null"] }
  rollout { bake = "0s" }
}`

// testEngine compares a client's own list with the database: after a plug, a release, and all plugs at once.
func testEngine(t *testing.T, e engine) {
	s := openSite(t, patroni.Options{})
	s.must(os.CopyFS(s.Example, os.DirFS(filepath.Join(harness.Built.Repository, "examples", e.name))))
	s.must(s.Write("password", s.Password))
	s.must(s.Write("client.hcl", fmt.Sprintf(engineClient, e.name)))
	shell := func(script string) { s.shell(strings.ReplaceAll(script, "NAME", e.name)) }
	defer func() {
		if t.Failed() {
			shell("for n in 1 2 3; do instar logs NAME-$n -tail 40 || true; done")
		}
	}()
	shell("instar secret set NAME-password <password; instar apply NAME.hcl client.hcl -yes")

	c := &engineWriter{site: s, engine: e}
	c.await(e.prepare)
	defer c.start()()
	c.wantNoLoss("the start")

	m := s.machineOf(c.await("echo $member"))
	s.must(m.PowerOff(t.Context()))
	c.wantNoLoss("the plug")
	s.must(s.PowerOn(t.Context(), m))
	s.must(s.Cluster.Node(m.Name).AwaitReady(t.Context()))

	shell("echo '# changed' >>NAME.sh; instar apply NAME.hcl -yes")
	c.wantNoLoss("the release")

	for _, m := range s.Machines[:patroni.Size] {
		s.must(m.PowerOff(t.Context()))
	}
	for _, m := range s.Machines[:patroni.Size] {
		s.must(s.PowerOn(t.Context(), m))
	}
	c.wantNoLoss("all plugs")
}

type engineWriter struct {
	*site
	engine

	mu           sync.Mutex
	acknowledged []string

	contact atomic.Int32 // counts the members that have not answered
}

// call runs a script with the names of a client's instance.
func (c *engineWriter) call(member, script string) (string, error) {
	for _, m := range c.Machines[:patroni.Size] {
		if pids, _ := c.Lab.ProcessesOf(c.Context(), m.Host, "tail"); len(pids) > 0 && !m.IsOff() {
			out, err := machine.Execute(c.Context(), "nsenter", "-m", "-n", "-t", strconv.Itoa(pids[0]), "env",
				"member="+member, "REDISCLI_AUTH="+c.Password, "MYSQL_PWD="+c.Password, "timeout", "5", "sh", "-c", script)
			return strings.TrimSpace(out), err
		}
	}
	return "", fmt.Errorf("no machine has a client for %s", member)
}

func (c *engineWriter) callPrimary(script string) (out string, err error) {
	for range patroni.Size {
		out, err = c.call(fmt.Sprint(c.name, "-", c.contact.Load()%patroni.Size+1), c.primary)
		if err == nil {
			return c.call(out, script)
		}
		c.contact.Add(1)
	}
	return out, err
}

func (c *engineWriter) await(script string) (out string) {
	c.Helper()
	waittest.For(c, script, func() (err error) {
		out, err = c.callPrimary(script)
		return err
	})
	return out
}

func (c *engineWriter) start() (stop func()) {
	ctx, cancel := context.WithTimeout(c.Context(), 30*time.Minute)
	var group sync.WaitGroup
	group.Go(func() {
		tick := time.Tick(300 * time.Millisecond)
		for number := 1; ctx.Err() == nil; number++ {
			if _, err := c.callPrimary(fmt.Sprintf("number=%d; %s", number, c.write)); err == nil {
				c.mu.Lock()
				c.acknowledged = append(c.acknowledged, strconv.Itoa(number))
				c.mu.Unlock()
			}
			<-tick
		}
	})
	return func() {
		cancel()
		group.Wait()
	}
}

func (c *engineWriter) list() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.acknowledged)
}

func (c *engineWriter) wantNoLoss(event string) {
	c.Helper()
	began, before := time.Now(), len(c.list())
	c.must(waittest.Poll(c.Context(), 5*time.Minute, "writes after "+event,
		waittest.Check(func() bool { return len(c.list()) > before+2 })))

	want := c.list()
	stored := strings.Fields(c.await(c.read))
	c.Logf("%s: %d writes; they go on after %s", event, len(want), time.Since(began).Round(time.Second))
	if lost := slices.DeleteFunc(want, func(n string) bool { return slices.Contains(stored, n) }); len(lost) > 0 {
		c.Fatalf("%s has lost the acknowledged writes %v", event, lost)
	}
}
