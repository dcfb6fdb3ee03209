# Tests each change, looks for advisories each week, and publishes `make dist` for a tag. CONTRIBUTING.md names the variables and secrets.
name: ci

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

jobs:
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests need Debian, and root with network namespaces, mounts and a Docker of their own.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --cgroupns private --volume /tmp --volume /var/tmp
      volumes: &unused-sdks
        - /usr/local/lib/android:/unused/android
        - /usr/local/.ghcup:/unused/haskell
        - /usr/share/dotnet:/unused/dotnet
    steps:
      # A runner promises 14 GB. Caches and packages take 9, and the race detector compiles everything again.
      - &free-disk
        name: Delete the runner's unused SDKs
        if: runner.environment == 'github-hosted'
        run: find /unused -mindepth 2 -delete && df -h .
      # In cgroup v2, a group with processes cannot give controllers to its children, and Docker needs them.
      - name: Empty the root cgroup of the container
        shell: bash
        run: |
          cd /sys/fs/cgroup
          mkdir job
          mapfile -t pids <cgroup.procs
          for pid in "${pids[@]}"; do echo "$pid" >job/cgroup.procs || test ! -d "/proc/$pid"; done
          read -ra controllers <cgroup.controllers
          echo "${controllers[@]/#/+}" >cgroup.subtree_control
      - &checkout
        uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the last release
          persist-credentials: false
      - &prepare
        id: prepare
        run: |
          echo "go=$(go env GOVERSION)" >>"$GITHUB_OUTPUT"
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update && apt-get install --yes bzip2 rsync zstd
      - &node
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - &micromamba
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Only this job has a cache, so that a release is built from its sources alone.
      - uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/instar/tools
          key: test-${{ steps.prepare.outputs.go }}-${{ hashFiles('**/go.sum', '.ci/tool', '.ci/*/package-lock.json') }}
      - run: .ci/run

  vulncheck:
    if: github.event_name == 'schedule' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
    steps:
      - *checkout
      - *prepare
      - run: make vulncheck

  publish:
    if: github.ref_type == 'tag'
    needs: [test, vulncheck]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: golang:1.27-bookworm
      volumes: *unused-sdks
    environment: release
    concurrency: publish
    steps:
      - *free-disk
      - *checkout
      - *prepare
      - *node
      - *micromamba
      - name: The tag must name the version of the changelog
        run: test "$GITHUB_REF_NAME" = "v$(packaging/version)"
      - name: Build and sign
        env:
          INSTAR_RELEASES: ${{ vars.INSTAR_RELEASES }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          (umask 077 && printenv SIGNING_KEY >"$RUNNER_TEMP/signing.key")
          INSTAR_SIGNING_KEY="$RUNNER_TEMP/signing.key" make dist
      - name: Copy to the web server, where earlier releases stay
        env:
          PUBLISH_TO: ${{ vars.PUBLISH_TO }}
          PUBLISH_HOST_KEY: ${{ vars.PUBLISH_HOST_KEY }}
          PUBLISH_KEY: ${{ secrets.PUBLISH_KEY }}
        run: |
          (umask 077 && printenv PUBLISH_KEY >"$RUNNER_TEMP/ssh.key")
          printenv PUBLISH_HOST_KEY >"$RUNNER_TEMP/known_hosts"
          rsync -rpt --delay-updates -e "ssh -i $RUNNER_TEMP/ssh.key -o UserKnownHostsFile=$RUNNER_TEMP/known_hosts" dist/ "${PUBLISH_TO:?}"
