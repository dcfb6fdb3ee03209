package compose

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The restore of one service brings all users of a bound directory to the node that gets its files.
func TestSharedDirectoryOutlivesItsNode(t *testing.T) {
	soak.Only(t)
	s := newJudge(t, 3).site
	s.write("compose.yaml", `services:
  web:
    image: 127.0.0.1:1/busybox:1
    command: httpd -f -h /uploads
    ports: ["8080:80"]
    volumes: [./uploads:/uploads:ro]
  worker: &writer
    image: 127.0.0.1:1/busybox:1
    command: sh -c 'echo started >>/uploads/$$INSTAR_SERVICE; exec sleep 9999'
    volumes: [./uploads:/uploads]
  cleaner: *writer
`)
	s.write("compose.instar.hcl", quickly("shop-web", "")+quickly("shop-worker", "")+quickly("shop-cleaner", ""))
	s.shell("mkdir uploads ../shop.2/uploads ../shop.3/uploads; echo picture >../shop.3/uploads/file")
	s.instar(0, "apply -yes compose.yaml")
	s.awaitPage("/file", "picture")

	repository, password := harness.ResticPlace(t)
	s.instar(0, "backup init "+repository+" -password-file "+password)
	s.instar(0, "backup create")
	harness.FailOn(t, s.Nodes[2].Kill())
	harness.FailOn(t, s.engines[2].RemoveContainers(t.Context()))
	s.instar(0, "cluster remove n3 -wait -force")

	s.instar(0, "backup restore shop-worker -yes -node n2")
	s.awaitPage("/file", "picture")
	s.awaitPage("/shop-worker", "started started")
	s.awaitPage("/shop-cleaner", "started started")
	s.instar(0, "plan compose.yaml")
}
