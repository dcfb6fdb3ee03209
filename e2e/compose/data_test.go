package compose

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// diaryStart appends a word to /data/log, unless that ends with it, and serves the directory as another user.
const diaryStart = `#!/bin/sh
[ "$(busybox tail -n 1 /data/log)" = "$WORD" ] || echo "$WORD" >>/data/log
[ "$WORD" != bad ] || exit 1
exec httpd -f -p 80 -h /data -u web
`

const diaryFile = `x-diary: &diary
  image: 127.0.0.1:1/diary:1
  init: true
  restart: always
  environment: {WORD: $WORD, PASSWORD: $PASSWORD}
volumes:
  files:
services:
  web:
    <<: *diary
    ports: ["8080:80"]
`

// newDiarySite has one machine, and a project whose service web has more lines.
func newDiarySite(t *testing.T, more string) *site {
	s := newSite(t, 1)
	harness.LoadImage(t, s.engines[0], "diary:1", []dockertest.File{harness.ImageFile("start", diaryStart)},
		"VOLUME /data", "EXPOSE 80", `CMD ["/start"]`)
	s.write("compose.yaml", diaryFile+more)
	s.write("compose.instar.hcl", quickly("shop-web", ""))
	s.setWord("compose")
	return s
}

func (s *site) setWord(word string) { s.write(".env", "PASSWORD=hunter2\nWORD="+word+"\n") }

// withRollout returns a block of quickly with other settings of its rollouts.
func withRollout(block, settings string) string {
	return strings.Replace(block, `{ bake = "0s" }`, "{\n"+settings+"\n}", 1)
}

func TestBoundDirectoryNeverHasTwoWriters(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newDiarySite(t, "    volumes: [./pg:/data, ./export:/export:ro]\n")
	s.instar(2, "plan", "shop-web/export starts empty", "shop/export does not exist")
	s.shell("docker-compose up -d")
	s.awaitPage("/log", "compose")
	s.instar(1, "apply -yes", "can write to", "docker compose down")
	s.shell("docker-compose stop")
	s.instar(1, "apply -yes", "the engine will start it again")

	const foreign = " --init --network none 127.0.0.1:1/diary:1 sleep 3600"
	s.shell("docker-compose down; docker run -d -v $PWD/pg:/data:ro" + foreign)
	s.setWord("source")
	s.instar(0, "apply -yes")

	t.Log("a writer that comes later, through a symbolic link")
	s.shell("ln -s pg link; docker run -d --name late -v $PWD/link:/data" + foreign)
	s.instar(0, "service restart shop-web")
	s.awaitOutput("instance list shop-web -o json", "container late can write")
	s.shell("docker rm -f late")
	s.awaitPage("/log", "compose source")

	t.Log("an adoption that fails, after which the source is used again")
	adopting := quickly("shop-web", fmt.Sprintf(`volume "pg" { adopt = "%s/pg" }`, s.dir))
	s.write("compose.instar.hcl", withRollout(adopting, `start_deadline = "10s"`))
	s.instar(1, "apply -yes -var WORD=bad", "adopts a copy")
	s.awaitPage("/log", "compose source")
	s.shell("echo later >>pg/log")
	s.awaitPage("/log", "compose source later")

	t.Log("one that is aborted after it has served")
	s.write("compose.instar.hcl", withRollout(adopting, `bake = "1h"`))
	s.instar(0, "apply -yes -detach -var WORD=baking")
	s.awaitPage("/log", "compose source later baking")
	if strings.Contains(s.instar(0, "rollout abort shop-web/3"), "without the data") {
		t.Error("the abort warns of a loss")
	}
	s.awaitOutput("volume snapshot list shop-web -o json", "went on with other data") // the first copy
	s.awaitPage("/log", "compose source later baking source")

	s.write("compose.instar.hcl", adopting)
	s.instar(0, "apply -yes -var WORD=managed")
	s.instar(1, "rollback shop-web -yes", "outdated data")
	s.instar(0, "volume snapshot shop-web")
	s.awaitPage("/log", "compose source later baking source managed")
	if got := strings.Fields(s.shell("cat pg/log")); len(got) != 3 {
		t.Errorf("the original has %q", got)
	}
}

func TestVolumeOfAnImageIsKept(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newDiarySite(t, "")
	s.shell("docker-compose up -d")
	s.awaitPage("/log", "compose")
	line := regexp.MustCompile(`adopt = "engine:\w+"`).FindString(s.instar(2, "plan", "anonymous volume"))
	s.instar(1, "apply -yes", "FIRST set "+line)
	s.write("compose.instar.hcl", quickly("shop-web", `volume "data" { `+line+` }`))
	s.shell("docker-compose down")
	s.setWord("instar")
	s.instar(0, "apply -yes")
	s.shell("docker kill $(docker ps -q)")
	s.awaitPage("/log", "compose instar")
	s.instar(0, "validate")

	t.Log("passwords and tags")
	s.write(".env", "WORD=instar\n")
	s.instar(0, "plan")
	s.write(".env", "PASSWORD=hunter3\nWORD=instar\n")
	s.instar(0, "apply -yes", "keeps its old password")
	s.shell("docker exec $(docker ps -q) env | grep hunter3; docker tag 127.0.0.1:1/diary:1 127.0.0.1:1/diary:2")
	s.write("compose.yaml", strings.Replace(diaryFile, "diary:1", "diary:${TAG:-1}", 1))
	s.instar(0, "apply -yes -var TAG=2", "holds only for this command")
	s.instar(2, "plan", "DOWNGRADE")
}

// web reads the volume of the worker, and the worker calls web.
func TestProjectIsPrunedAndDeletedAsAWhole(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const kept = `    volumes: [files:/data:ro]
  worker: {<<: *diary, volumes: ["files:/data"]}
  tool: {<<: *diary, tmpfs: /data, profiles: [tools], network_mode: none}
`
	s := newDiarySite(t, kept+"  old: {<<: *diary, tmpfs: /data}\n")
	overlay := func(settings string) string {
		return withRollout(quickly("shop-web", ""), settings) + withRollout(quickly("shop-worker", ""), settings) +
			quickly("shop-tool", "")
	}
	s.write("compose.instar.hcl", overlay(`bake = "0s"`)+quickly("shop-old", ""))
	s.shell("docker-compose up -d web worker")
	s.awaitPage("/log", "compose")
	s.shell("docker-compose down")
	s.setWord("instar")
	s.instar(0, "apply -yes -profile tools")
	s.awaitPage("/log", "compose instar")

	s.write("compose.yaml", diaryFile+kept)
	s.write("compose.instar.hcl", overlay(`strategy = "recreate"`))
	s.instar(2, "plan", "with -prune: shop-old\n")
	s.instar(1, "apply -yes -prune -var WORD=bad", "exited with status 1")
	s.instar(0, "service list", "shop-old")
	s.write("compose.instar.hcl", overlay(`bake = "0s"`))
	s.instar(0, "apply -yes -prune", "deleted shop-old\n")
	s.instar(0, "plan")

	s.instar(1, "service delete shop-worker -yes", "instar service delete shop-worker shop-web")
	s.instar(0, "service delete -project shop -yes -wait", "shop-tool", "shop-worker/files stays", "shop-password stays")

	t.Log("Compose runs again with the original, so both have changed")
	s.setWord("again")
	s.shell("docker-compose up -d web worker")
	s.awaitPage("/log", "compose again")
	s.shell("docker-compose down")
	s.instar(1, "apply -yes", "was written to again")
	s.instar(0, "volume remove shop-worker/files -yes")
	s.instar(0, "apply -yes -var WORD=last")
	s.awaitPage("/log", "compose again last")
}
