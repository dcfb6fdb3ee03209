package drivers

import (
	"bufio"
	"bytes"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The instance runs on n3, and the client uses n2.
func TestExecInServingContainer(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engines := startEngines(t, 3)
	_, err := engines[2].Busybox(t.Context(), "localhost/job", nil, "VOLUME /state", "EXPOSE 7001",
		`CMD ["sh", "-c", "trap exit TERM; sleep 3600 & wait"]`)
	harness.FailOn(t, err)
	image, err := engines[2].API.ImageInspect(t.Context(), "localhost/job")
	harness.FailOn(t, err)
	l := newLaptop(t, func(o *node.ClusterOptions) {
		withEngines(engines...)(o)
		o.Member = "" // a node that restarts must not count as down
	})
	l.at = 1
	l.declare(image.ID, runsImage+"\n"+harness.OnNode("n3"))
	l.run(0, "apply -yes job.hcl", "VOLUME /state", "EXPOSE 7001")

	dump := randomBytes(32 << 20)
	for _, l.at = range []int{2, 1} {
		began, load := time.Now(), l.command("exec job -- dd of=/tmp/dump bs=64k")
		load.Stdin = bytes.NewReader(dump)
		if out, err := load.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		t.Logf("loaded after %s", time.Since(began))
		if got, err := l.command("exec job -- cat /tmp/dump").Output(); err != nil || !bytes.Equal(got, dump) {
			t.Errorf("%d of %d bytes return: %v", len(got), len(dump), err)
		}
		t.Logf("dumped after %s", time.Since(began))

		unread := l.command("exec job -- head -c 5")
		unread.Stdin = bytes.NewReader(dump)
		if got, err := unread.CombinedOutput(); err != nil || !bytes.Equal(got, dump[:5]) {
			t.Errorf("with unread input: %q, %v", got, err)
		}
	}
	l.run(127, "exec job -- env no-such-program")
	l.run(2, "exec job -- env PGPASSWORD=s3cret id", "seems to have a password")
	l.run(0, "exec -public job -- env PGPASSWORD=s3cret id", "uid=")
	l.run(0, "exec job -- echo mongosh -p hunter2", "the arguments are recorded")
	viewer := regexp.MustCompile(`"text": "(.*?)"`).FindStringSubmatch(l.run(0, "token create -o json wall -role viewer"))
	for _, read := range []string{"events", "task history -o json job @exec"} {
		l.run(0, read, "hunter2")
		cmd := l.command(read)
		cmd.Env = append(cmd.Env, "INSTAR_TOKEN="+viewer[1])
		if out, err := cmd.CombinedOutput(); err != nil || bytes.Contains(out, []byte("hunter2")) {
			t.Errorf("a viewer's %s: %v\n%s", read, err, out)
		}
	}
	l.run(0, "exec -user web job -- id", "uid=1000")
	l.run(1, "exec -instance other-1 job -- id", "no running instance other-1")

	for _, token := range []struct{ flags, says string }{
		{"ann -role operator -allow sessions", "-allow exec"},
		{"bob -role deployer -service other -allow exec", "token:bob"},
		{"eve -role deployer -service job -allow exec", "uid=0"},
	} {
		created := l.run(0, "token create -o json "+token.flags)
		cmd := l.command("exec job -- id")
		cmd.Env = append(cmd.Env, "INSTAR_TOKEN="+regexp.MustCompile(`"text": "(.*?)"`).FindStringSubmatch(created)[1])
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), token.says) {
			t.Errorf("%s gets: %s", token.flags, out)
		}
	}
	l.run(0, "events", "token:eve runs a command in instance job-", "exited with status 127")

	for says, interrupt := range map[string]func(){
		"cancelled by":            func() { l.run(0, "task cancel job @exec") },
		"client has disconnected": func() { harness.FailOn(t, l.Nodes[1].Restart(t.Context())) },
		"n3 was restarted": func() {
			harness.FailOn(t, l.Nodes[2].Kill())
			harness.FailOn(t, l.Nodes[2].Start(t.Context()))
		},
	} {
		l.interruptExec(interrupt)
		l.awaitOutput("task history job @exec", says)
		harness.FailOn(t, l.AwaitReady(t.Context()))
		l.awaitOutput("exec job -- ls /tmp/committed", "No such file")
	}
	l.run(0, "task history job @exec")

	l.run(0, "exec job -- touch /bin/busybox", "has drifted")
	l.awaitOutput("exec job -- ls /tmp/dump", "No such file") // in the replacement
	l.run(0, "service delete job -yes -wait")
}

// interruptExec starts a command that waits for the end of its input. The client must fail after interrupt.
func (l *laptop) interruptExec(interrupt func()) {
	cmd := l.command("exec job -- sh -c")
	cmd.Args, cmd.Stderr = append(cmd.Args, "echo started; cat; touch /tmp/committed"), l.Output()
	_, err := cmd.StdinPipe()
	harness.FailOn(l.T, err)
	out, err := cmd.StdoutPipe()
	harness.FailOn(l.T, err)
	harness.FailOn(l.T, cmd.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	harness.FailOn(l.T, err)

	interrupt()
	if cmd.Wait() == nil {
		l.Error("an interrupted command has succeeded")
	}
}
