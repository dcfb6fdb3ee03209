# shellcheck shell=bash
# The steps of a project's script. TOOL is compose or instar. Only observations go to the standard output.
exec 3>&1 1>&2
project=${PWD##*/}
host=198.51.100.1 # the first machine, as the outside client knows it

compose() { "$COMPOSE" --ansi never -p "$project" "$@"; }
instar() { echo "$(date +%T) instar $*"; "$INSTAR" "$@"; }
is_instar() { [ "$TOOL" = instar ]; }

up() {
  if ! is_instar; then compose up -d; return; fi
  instar apply -yes -all-notes -timeout "${patience:-6m}" -name "$project" compose.yaml 2>&1 | tee applied
  return "${PIPESTATUS[0]}"
}

down() {
  if is_instar; then instar service delete -project "$project" -yes -wait; else compose down -v -t 1; fi
}

finish() {
  if [ $? != 0 ]; then
    is_instar && { instar status || true; }
    for id in $(docker ps -aq -f "name=$project"); do docker logs --tail 15 "$id" || true; done
  fi
  touch ended
  down || true
}
trap finish EXIT

# take_over moves a project that Compose runs to instar, as the manual says.
take_over() {
  is_instar || return 0
  instar plan compose.yaml || [ $? = 2 ]
  compose down
  up
}

# containers SERVICE [FLAG] prints the ids of a service's containers, the newest first.
containers() {
  docker ps -q "${@:2}" -f "label=instar.service=$project-$1"
  docker ps -q "${@:2}" -f "label=com.docker.compose.project=$project" -f "label=com.docker.compose.service=$1"
}

# inside SERVICE SCRIPT runs a script in the newest container, on whichever machine that is.
inside() {
  local engine id
  for engine in $ENGINES; do
    id=$(DOCKER_HOST=$engine containers "$1" | head -1)
    [ -z "$id" ] || { DOCKER_HOST=$engine docker exec "$id" sh -c "$2"; return; }
  done
  return 1
}

pid_of() { docker inspect -f '{{.State.Pid}}' "$(containers "$1" | head -1)"; }
has_other_pid() { local pid; pid=$(pid_of "$1") && [ "$pid" != 0 ] && [ "$pid" != "$2" ]; }

# crash SERVICE kills the program, and waits until it runs again.
crash() {
  local pid
  pid=$(pid_of "$1")
  [ "$pid" -gt 1 ]
  kill -9 "$pid"
  await has_other_pid "$1" "$pid"
}

restart_engine() { echo "the engine restarts" >&3; await rm restarted; }

outside() { ip netns exec "$OUTSIDE" "$@"; }
# get PORT/PATH prints a page as the outside client gets it, and status its code.
get() { outside curl -fsS --noproxy '*' -m 100 "${@:2}" "http://$host:$1"; }
status() { get "$1" -o /dev/null -w '%{http_code}' || true; }

# see LABEL COMMAND… records what a command prints, in one line.
see() { echo "$1: $({ "${@:2}" || echo fails; } | paste -sd ' ')" >&3; }
whether() { if "$@" >&2; then echo yes; else echo no; fi; }
prints() { [ "$("${@:2}")" = "$1" ]; }

await() {
  local end=$((SECONDS + 180))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ] || { echo "never succeeds: $*"; "$@"; return; }
    sleep 1
  done
}

# build NAME builds an image from the Dockerfile on the standard input.
build() { docker image inspect "127.0.0.1:1/$1" >/dev/null 2>&1 || docker build -q --network none -t "127.0.0.1:1/$1" -f - .; }
