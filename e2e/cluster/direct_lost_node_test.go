package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// tickingServer prints a line each second to each client.
const tickingServer = `service "db" {
  instances = "single"
  constraint {
    attribute = "node.name"
    value     = "n2"
  }
  compute "process" {
    command = ["/bin/busybox", "nc", "-ll", "-p", "6400", "-e", "/bin/sh", "-c", "while echo tick; do sleep 1; done"]
  }
  port "sql" {
    number = 6400
    direct = true
  }
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}
`

// silentClient keeps one connection, and never sends anything.
const silentClient = `service %[1]q {
  %[2]s
  names = { db = "db" }
  grace = "1s"
  constraint {
    attribute = "node.name"
    value     = "n1"
  }
  compute %[1]q {
    command = ["/bin/busybox", "sh", "-c", "sleep 9999 | { nc db 6400; echo connection ended; }"]
  }
  rollout { bake = "0s" }
}
`

func TestConnectionsToADeadNodeEnd(t *testing.T) {
	soak.Only(t)
	const targets = "compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n"
	p := newPair(t, targets+`compute "docker" "local" { endpoint = "ENGINE" }`, targets)
	p.apply(tickingServer)
	p.apply(tickingServer + fmt.Sprintf(silentClient, "process", "") +
		fmt.Sprintf(silentClient, "docker", `artifact { source = "BUSYBOX" }`))
	count := func(client, text string) int { return strings.Count(p.must("logs", "-tail", "9999", client), text) }
	await := func(text string, least int) {
		for _, client := range []string{"process", "docker"} {
			waittest.Until(t, client+" prints "+text, func() bool { return count(client, text) >= least })
		}
	}
	await("tick", 1)

	// The machine lives without its instard, so the connections must stay.
	harness.FailOn(t, p.Nodes[1].Kill())
	waittest.Until(t, "n2 is down", func() bool { return strings.Contains(p.must("node", "list"), "down") })
	await("tick", count("process", "tick")+8)

	harness.FailOn(t, p.lab.Unplug(t.Context(), 2, true))
	await("connection ended", 1)
}

// lockingServer holds a lock for each client that has sent a line, until its connection ends.
const lockingServer = `service %[1]q {
  %[2]s
  instances = "single"
  grace     = "1s"
  constraint {
    attribute = "node.name"
    value     = "n1"
  }
  compute %[1]q {
    command = ["/bin/busybox", "sh", "-c", <<-EOT
      exec 3>&1
      nc -ll -p %[3]d -e /bin/busybox sh -c 'read line || exit; echo held >&3; cat; echo released >&3'
    EOT
    ]
  }
  port "sql" {
    number = %[3]d
    direct = true
  }
  health "tcp" { healthy_for = "1s" }
  rollout { bake = "0s" }
}
`

const lockingClient = `service "client" {
  names = { a = "process", b = "docker" }
  grace = "1s"
  constraint {
    attribute = "node.name"
    value     = "n2"
  }
  compute "process" {
    command = ["/bin/busybox", "sh", "-c", "f() { { echo lock; sleep 9999; } | nc $1 $2; }; f a 6400 & f b 6401"]
  }
  rollout { bake = "0s" }
}
`

func TestConnectionsFromADeadNodeEnd(t *testing.T) {
	soak.Only(t)
	const targets = "compute \"process\" \"local\" {}\ntraffic \"proxy\" \"local\" {}\n"
	p := newPair(t, targets+`compute "docker" "local" { endpoint = "ENGINE" }`, targets)
	servers := fmt.Sprintf(lockingServer, "process", "", 6400) +
		fmt.Sprintf(lockingServer, "docker", `artifact { source = "BUSYBOX" }`, 6401)
	p.apply(servers)
	p.apply(servers + lockingClient)
	says := func(server, text string) bool { return strings.Contains(p.must("logs", server), text) }
	await := func(text string) {
		for _, server := range []string{"process", "docker"} {
			waittest.Until(t, server+" prints "+text, func() bool { return says(server, text) })
		}
	}
	await("held")

	// The machine lives without its instard, so the locks must stay.
	harness.FailOn(t, p.Nodes[1].Kill())
	waittest.Until(t, "n2 is down", func() bool { return strings.Contains(p.must("node", "list"), "down") })
	harness.FailOn(t, retry.Pause(t.Context(), 20*time.Second)) // instar looks every 10 s
	if says("process", "released") || says("docker", "released") {
		t.Fatal("a client that lives has lost its lock")
	}

	harness.FailOn(t, p.lab.Unplug(t.Context(), 2, true))
	await("released")
}
