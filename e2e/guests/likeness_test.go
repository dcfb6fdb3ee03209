package guests

import (
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/e2e/lib/need"
)

// likeness is a project whose program describes its surroundings. It notes its stop signal in its volume.
var likeness = map[string]string{
	"Dockerfile": `FROM instar-site
USER root
RUN useradd -m -u 1234 -G audio app && mkdir -p /app/old && cd /app && touch old/x gone
RUN cd /app && rm -r gone old && mkdir old && touch old/y && ln -s /etc/passwd link
RUN cd /app && echo a >a && ln a b && chown 7:8 a && chmod 4751 a
COPY ssh-keygen /usr/bin/
RUN chmod 755 /usr/bin/ssh-keygen && mkdir /etc/ssh && ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
RUN chown app /etc/ssh/* /run && install -d -o app -m 750 /var/run/app /var/lock/app /tmp/app /var/tmp/app
RUN install -o app /bin/true /run/app && mkdir -p /run/systemd && echo docker >/run/systemd/container
COPY start /app/
ENV WORD="größe \$HOME \"x\"" REPLACED=image
USER app
WORKDIR /app
VOLUME /cache
STOPSIGNAL SIGINT
ENTRYPOINT ["sh", "start", "${port.http}"]
CMD ["of the image"]
`,
	"start": `{
  printf '<%s>\n' "$@" "$WORD" "$REPLACED" "$HOME" "$PATH"
  id; pwd; umask; getent hosts 127.0.0.1
  find /app /usr/bin /usr/sbin ! -type d -printf '%p %m %U:%G %n %s %l\n' | sort
  stat -c '%n %a %U:%G' /run/app /run/lock/app /tmp/app /var/tmp/app /etc/ssh/*
  /run/app/true && touch /run/app.pid && echo "/run works"
  cat /proc/sys/net/ipv4/ping_group_range
} >/tmp/alike
[ -n "$INSTAR_INSTANCE" ] || exec cat /tmp/alike

echo started >/dev/stdout
cd /tmp; systemd-detect-virt >virt; ssh-keygen -y -f /etc/ssh/ssh_host_ed25519_key | cut -d ' ' -f 2 >key
cat /etc/machine-id >index.html; cat /run/word >word; df -BG --output=size / >size; cp /etc/resolv.conf dns
trap 'echo interrupted >/data/stop; exit' INT
busybox httpd -f -p 80 >/dev/null 2>&1 & wait
`,
	"twin.hcl": `secret "word" { services = ["twin"] }
service "twin" {
  count = 2
  artifact {
    build { context = "./" }
  }
  compute "libvirt" {
    command   = ["of the", "service"]
    disk_size = "20GiB"
  }
  env = { REPLACED = "service" }
  mount "secret" {
    secret = "word"
    path   = "run/word"
  }
  volume "data" {
    path   = "/data"
    shared = true
  }
  port "http" { number = 80 }
  health "http" { timeout = "10s" }
  route "twin" { listen = ":81" }
  rollout { bake = "0s" }
  grace = "5m"
}
`,
}

func (w *workshop) compareWithContainer() {
	need.Program(w.T, "ssh-keygen")
	w.writeProject("twin", likeness)
	w.sh("cp /usr/bin/ssh-keygen ../twin")
	w.SetSecretValue("word", "sesame", "twin")
	w.MustContain(w.sh("cd ../twin; instar apply -yes twin.hcl"), "VOLUME /cache")

	w.sh(`docker run --rm --network none -e REPLACED=service instar-twin 'of the' service >~/container
		curl -fs $SITE:81/alike | diff ~/container -; grep 'uid=1234(app)' ~/container; grep '/run works' ~/container`)
	w.MustContain(w.sh("curl -fs $SITE:81/{word,size,dns,virt}; instar logs twin"),
		"sesame", "20G", "10.0.2.3", "qemu", "started")
	if ids := strings.Fields(w.sh("curl -fs $SITE:81/?[1-40] | sort -u")); len(ids) != 2 {
		w.Errorf("two guests have the machine ids %q", ids)
	}
	if keys := strings.Fields(w.sh("curl -fs $SITE:81/key?[1-40] | sort -u")); len(keys) != 2 {
		w.Errorf("two guests have the host keys %q", keys)
	}

	w.Must("service", "scale", "twin", "1")
	w.Await("the program has got its stop signal", func() bool {
		found, _ := filepath.Glob(w.Node.DataDir() + "/volumes/twin/data/*/stop")
		return len(found) == 1
	})
}
