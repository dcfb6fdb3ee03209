package guests

import (
	"os"
	"path/filepath"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// wholeSystem is a project whose ENTRYPOINT prepares a service of systemd, and then executes init. That service does
// not start without the page, so it must come second. The page is in a volume at /tmp. This image makes systemd empty
// /tmp late in the boot, and delete files of any age afterwards.
var wholeSystem = map[string]string{
	"Dockerfile": `FROM instar-site
USER root
COPY entry /
COPY page.service /etc/systemd/system/
COPY late.conf /etc/systemd/system/systemd-tmpfiles-setup.service.d/
RUN systemctl enable page && printf 'D /tmp 1777 - - 0\nd /tmp/made\n' >/etc/tmpfiles.d/tmp.conf
SHELL ["/bin/bash", "-o", "pipefail", "-c"]
ENTRYPOINT ["sh", "/entry"]
CMD /sbin/init
`,
	"entry": `echo "$WORD" >/tmp/made/word; systemd-tmpfiles --clean; sleep 20; ln -s /tmp/made/word /srv; exec "$@"`,
	"late.conf": `[Service]
ExecStartPre=sleep 20
ExecStart=systemd-tmpfiles --remove --prefix=/tmp
`,
	"page.service": `[Unit]
ConditionPathExists=/srv/word
[Service]
ExecStart=busybox httpd -f -p 8080 -h /srv
[Install]
WantedBy=multi-user.target
`,
	"system.hcl": `service "system" {
  artifact {
    build { context = "./" }
  }
  compute "libvirt" {}
  env = { WORD = "prepared" }
  volume "tmp" { path = "/tmp" }
  port "http" { number = 8080 }
  health "http" {
    path    = "/word"
    timeout = "10s"
  }
  route "system" { listen = ":82" }
  rollout { bake = "0s" }
}
`,
}

func (w *workshop) prepareBeforeServices() {
	w.writeProject("system", wholeSystem)
	w.MustContain(w.sh("cd ../system; instar apply -yes system.hcl >&2; curl -fs $SITE:82/word | tr a-z A-Z"), "PREPARED")
}

// writeProject writes a folder beside that of the reader, and builds the image on which it is based.
func (w *workshop) writeProject(name string, files map[string]string) {
	dir := filepath.Join(w.home, name)
	harness.FailOn(w.T, os.Mkdir(dir, 0o700))
	for name, text := range files {
		harness.FailOn(w.T, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	w.sh("docker build -q -t instar-site .")
}
