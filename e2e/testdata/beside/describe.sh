# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # it follows steps.sh, and has scripts for containers
# Starts any project, and records what its containers and a client see.
patience=4m
if ! up; then
  see starts echo no
  exit
fi
is_instar || sleep 10 # programs that end get the time that instar's bake gives them

services=$(compose config --services | sort | xargs)
show() { docker inspect -f "$1" "$id"; }
variables() { show '{{range .Config.Env}}{{println .}}{{end}}' | grep = | grep -v ^INSTAR_ | sort; }
# Times and addresses differ from run to run.
output() { docker logs "$id" 2>&1 | sed -E 's/[0-9]+\.[0-9]+/N/g' | sort; }
# answers [-v] prints the ports whose status is, or is not, that of a program that does not answer.
answers() { for port in "${ports[@]}"; do echo "$port=$(status "$port/")"; done | grep -E "$@" '=(000|502)' || true; }

for service in $services; do
  ids=$(containers "${service//_/-}" -a; containers "$service" -a)
  ids=$(sort -u <<<"$ids" | xargs)
  id=${ids%% *}
  see "$service containers" wc -w <<<"$ids"
  [ -n "$id" ] || continue

  see "$service state" show '{{.State.Status}} {{.State.ExitCode}}'
  see "$service program" show '{{.Path}} {{.Args}} {{.Config.User}} {{.Config.WorkingDir}}'
  see "$service variables" variables
  if ! prints running show '{{.State.Status}}'; then
    see "$service output" output
    continue
  fi

  see "$service files" docker exec "$id" sh -c 'stat -c "%n %a %u" /* /run/secrets/* 2>/dev/null; true'
  running=$(for other in $services; do [ -z "$(containers "$other")" ] || echo "$other $project-$other-1"; done | xargs)
  see "$service resolves" docker exec "$id" sh -c \
    'for name in $0; do busybox timeout 5 busybox nslookup -type=a $name 2>&1 | busybox grep -q ^Name || busybox grep -qw $name /etc/hosts && echo $name; done; true' "$running"
  mapfile -t ports < <(compose config "$service" | sed -nE 's/^ *published: "([0-9]+)"$/\1/p')
  see "$service answers" answers -v
  see "$service fails" answers
done
