# Tests each change, and publishes `make dist` for a tag. CONTRIBUTING.md names the variables and secrets.
name: ci

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests need Debian, and root with network namespaces, mounts and a Docker of their own.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --volume /tmp --volume /var/tmp
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests build the last release
          persist-credentials: false
      - &prepare
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update && apt-get install --yes bzip2 rsync
      - &node
        uses: actions/setup-node@v4
        with:
          node-version: 22
      - &micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run

  publish:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: golang:1.26-bookworm
    environment: release
    concurrency: publish
    steps:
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
