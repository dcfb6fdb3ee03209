package compose

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// storeStart appends a word to the log in the image's data directory, and serves that.
const storeStart = `#!/bin/sh
busybox mkdir -p $DIR
echo $WORD >>$DIR/log
exec httpd -f -p 80 -h $DIR
`

const storeFile = `services:
  db:
    image: 127.0.0.1:1/store:${TAG:-17}
    init: true
    ports: ["8080:80"]
    environment: {WORD: $WORD}
    volumes: [%q]
volumes:
  data:
`

// newStoreSite has one machine, and an image whose VOLUME moves from tag to tag.
func newStoreSite(t *testing.T, mount string) *site {
	s := newSite(t, 1)
	for tag, changes := range map[string][]string{
		"17":     {"VOLUME /pg/data", "ENV DIR=/pg/data"},
		"around": {"VOLUME /pg", "ENV DIR=/pg/18"},
		"inside": {"VOLUME /pg/data/18", "ENV DIR=/pg/data/18"},
		"beside": {"VOLUME /srv", "ENV DIR=/srv"},
	} {
		harness.LoadImage(t, s.engines[0], "store:"+tag, []dockertest.File{harness.ImageFile("start", storeStart)},
			append(changes, `CMD ["/start"]`)...)
	}

	s.write("compose.yaml", fmt.Sprintf(storeFile, mount))
	s.write("compose.instar.hcl", quickly("shop-db", ""))
	s.setWord("first")
	return s
}

func TestImageMovesItsVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newStoreSite(t, "data:/pg/data")
	s.write(".env", "WORD=first\nPASSWORD=a$hunter2\n")
	s.instar(0, "apply -yes", ".env:2: PASSWORD")
	for _, tag := range []string{"around", "inside", "beside"} {
		s.instar(1, "apply -yes -var TAG="+tag, "may not find its data", "adopt = null")
	}

	s.write("compose.instar.hcl", quickly("shop-db", `volume "pg" { adopt = null }`))
	s.instar(0, "apply -yes -var TAG=around -var WORD=empty")
	s.awaitPage("/log", "empty")
	s.instar(0, "rollback shop-db -yes")
	s.awaitPage("/log", "first first")

	t.Log("the service is renamed, and takes neither a route nor a caller")
	s.write("compose.yaml", strings.NewReplacer("db:", "pg:", "8080", "8000").
		Replace(fmt.Sprintf(storeFile, "data:/pg/data")))
	s.write("compose.instar.hcl", quickly("shop-pg", ""))
	s.instar(1, "apply -yes", "instar volume rename shop-db/data shop-pg/data")
	s.instar(1, "apply -yes -prune", "instar volume rename shop-db/data shop-pg/data")
}

func TestImageMovesItsVolumeInHCL(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newStoreSite(t, "data:/pg/data")
	declare := func(tag, more string) {
		text := quickly("db", fmt.Sprintf(`artifact { source = "127.0.0.1:1/store:%s" }
			compute "docker" {}
			env = { WORD = %[1]q }
			port "http" { number = 80 }
			volume "data" { path = "/pg/data" }
			%s`, tag, more))
		s.write("db.hcl", strings.Replace(text, `bake = "0s"`, "\nbake = \"0s\"\nmax_age = \"1m\"\n", 1))
	}
	declare("17", "")
	s.instar(0, "apply -yes db.hcl", "volume db/data is new")

	for _, tag := range []string{"around", "inside", "beside"} {
		declare(tag, "")
		s.instar(1, "apply -yes db.hcl", "may not find its data", "start_without")
	}

	t.Log("the replacement of an old instance finds such an image under the same tag")
	harness.LoadImage(t, s.engines[0], "store:17", []dockertest.File{harness.ImageFile("start", storeStart)},
		"VOLUME /srv", "ENV DIR=/srv", "ENV PATCHED=1", `CMD ["/start"]`)
	old := regexp.MustCompile(`db-\w{8}`).FindString(s.instar(0, "instance list", "db-"))
	waittest.Until(t, "the instance is replaced", func() bool {
		code, out := s.try("instance list")
		return code == 0 && !strings.Contains(out, old)
	})

	declare("beside", `start_without = ["path:/srv"]`)
	s.instar(0, "apply -yes db.hcl", "revision 1 → 2")

	t.Log("the next image has the same VOLUME")
	declare("17", "")
	s.instar(0, "apply -yes db.hcl")
}

func TestMountAboveTheVolumeOfAnImage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for name, mount := range map[string]string{"named": "data:/pg", "bound": "./data:/pg"} {
		t.Run(name, func(t *testing.T) {
			s := newStoreSite(t, mount)
			s.shell("mkdir data")
			s.instar(2, "plan", "starts empty")

			s.shell("docker-compose up -d")
			s.awaitPage("/log", "first")
			s.shell("docker-compose down")
			s.instar(1, "apply -yes", "may not find its data", "dangling=true")

			id := strings.TrimSpace(s.shell("docker volume ls -q -f dangling=true | grep -v shop"))
			s.write("compose.instar.hcl", quickly("shop-db", `volume "data-2" { adopt = "engine:`+id+`" }`))
			s.instar(0, "apply -yes -var WORD=second")
			s.awaitPage("/log", "first second")
		})
	}
}
