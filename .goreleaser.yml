# The programs, archives and packages of a release. packaging/build runs it, and `make lint` checks it.
version: 2
project_name: instar

builds:
  - &go
    id: instard
    main: ./cmd/instard
    binary: instard
    env: [CGO_ENABLED=0]
    goos: [linux]
    goarch: [amd64, arm64]
    flags: [-trimpath, -toolexec=stamp-versions] # in packaging/, which packaging/build puts on the PATH
    ldflags: ["-s -w -X main.version={{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *go
    id: instar
    main: ./cmd/instar
    binary: instar
    goos: [linux, darwin]
    ldflags: # where the client finds the packages of its version, and who signs them
      - -s -w -X main.version={{ .Version }}
      - -X github.com/instarhq/instar/cmd/internal/build.Releases={{ envOrDefault "STAMPED_RELEASES" "" }}
      - -X github.com/instarhq/instar/cmd/internal/build.ReleaseKey={{ envOrDefault "STAMPED_KEY" "" }}
  - <<: *go
    id: instar-compute-process
    main: ./cmd/instar-compute-process
    binary: instar-compute-process
  - <<: *go
    id: instar-compute-docker
    main: ./cmd/instar-compute-docker
    binary: instar-compute-docker
  - <<: *go
    id: instar-compute-terraform
    main: ./cmd/instar-compute-terraform
    binary: instar-compute-terraform
  - <<: *go
    id: terraform-provider-instar
    main: ./cmd/terraform-provider-instar
    binary: terraform-provider-instar
  - <<: *go
    id: instar-traffic-proxy
    main: ./cmd/instar-traffic-proxy
    binary: instar-traffic-proxy
  - <<: *go
    id: instar-traffic-haproxy
    main: ./cmd/instar-traffic-haproxy
    binary: instar-traffic-haproxy
  - <<: *go
    id: instar-traffic-relay
    main: ./cmd/instar-traffic-relay
    binary: instar-traffic-relay
  - <<: *go
    id: instar-traffic-keepalived
    main: ./cmd/instar-traffic-keepalived
    binary: instar-traffic-keepalived
  - <<: *go
    id: instar-metrics-instar
    dir: plugins/metrics
    main: ./cmd/instar-metrics-instar
    binary: instar-metrics-instar
  - <<: *go
    id: instar-metrics-prometheus
    dir: plugins/metrics
    main: ./cmd/instar-metrics-prometheus
    binary: instar-metrics-prometheus
  - <<: *go
    id: instar-compute-libvirt
    dir: plugins/libvirt
    main: ./cmd/instar-compute-libvirt
    binary: instar-compute-libvirt
  - <<: *go
    id: instar-compute-kubernetes
    dir: plugins/kubernetes
    main: ./cmd/instar-compute-kubernetes
    binary: instar-compute-kubernetes
  - <<: *go
    id: instar-traffic-kubernetes
    dir: plugins/kubernetes
    main: ./cmd/instar-traffic-kubernetes
    binary: instar-traffic-kubernetes
  - <<: *go
    id: instar-compute-ec2
    dir: plugins/ec2
    main: ./cmd/instar-compute-ec2
    binary: instar-compute-ec2
  - <<: *go
    id: instar-scanner
    dir: plugins/scanner
    main: ./cmd/instar-scanner
    binary: instar-scanner

archives:
  - name_template: "{{ .ProjectName }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    formats: [tar.gz]
    wrap_in_directory: true
    allow_different_binary_count: true # macOS gets only the client
    files:
      - LICENSE
      - README.md
      - CHANGELOG.md
      - docs/**/*.md
      - docs/images/*.png
      - packaging/help/*
      - examples/auditor/*
      - examples/kubernetes/setup.yaml
      - src: packaging/instard.hcl
      - src: packaging/instard.service
      - src: packaging/instar-shutdown.service
      - src: packaging/instar-release.service
      - src: packaging/instar-drill.service
      - src: packaging/instar-drill.timer
      - src: packaging/instar-mount.conf
      - src: packaging/instar-tunnel.conf
      - src: packaging/hello.hcl

nfpms:
  - &package
    id: packages
    ids:
      - instard
      - instar
      - instar-compute-process
      - instar-compute-docker
      - instar-compute-terraform
      - terraform-provider-instar
      - instar-traffic-proxy
      - instar-traffic-haproxy
      - instar-traffic-relay
      - instar-traffic-keepalived
      - instar-metrics-instar
      - instar-metrics-prometheus
      - instar-compute-libvirt
      - instar-compute-kubernetes
      - instar-traffic-kubernetes
      - instar-compute-ec2
    formats: [deb, rpm]
    maintainer: The instar authors <maintainers@instarhq.example>
    homepage: https://github.com/instarhq/instar
    description: |-
      Replaces running infrastructure instead of changing it.
      A cluster of daemons gives every change of a service new instances, moves the traffic when they
      are verified, keeps the old ones warm for an instant rollback, and records all of it in a log
      that an auditor can verify.
    license: Apache-2.0
    section: admin
    mtime: "{{ .CommitDate }}" # two builds of one commit are equal
    rpm:
      buildhost: instar
    bindir: /usr/bin
    suggests: [keepalived, guestfish] # for floating addresses, and for scans of the disks of virtual machines
    recommends: [rsync, nftables, restic] # for moves of volumes, names of services, and backups
    contents:
      - src: packaging/instard.service
        dst: /usr/lib/systemd/system/instard.service
      - src: packaging/instar-shutdown.service
        dst: /usr/lib/systemd/system/instar-shutdown.service
      - src: packaging/instar-release.service
        dst: /usr/lib/systemd/system/instar-release.service
      - src: packaging/instar-drill.service
        dst: /usr/lib/systemd/system/instar-drill.service
      - src: packaging/instar-drill.timer
        dst: /usr/lib/systemd/system/instar-drill.timer
      - src: packaging/instar-mount.conf
        dst: /usr/lib/systemd/system/mount.d/instar.conf
      - src: packaging/instar-tunnel.conf
        dst: /usr/lib/systemd/system/wg-quick@.service.d/instar.conf
      - src: packaging/instar-tunnel.conf
        dst: /usr/lib/systemd/system/openvpn@.service.d/instar.conf
      - src: packaging/instar-tunnel.conf
        dst: /usr/lib/systemd/system/openvpn-client@.service.d/instar.conf
      - src: packaging/instar-tunnel.conf
        dst: /usr/lib/systemd/system/openvpn-server@.service.d/instar.conf
      - src: packaging/instard.hcl
        dst: /etc/instar/instard.hcl
        type: config|noreplace
        file_info:
          mode: 0640
      - src: packaging/help/instar.1
        dst: /usr/share/man/man1/instar.1
      - src: packaging/help/instar.bash
        dst: /usr/share/bash-completion/completions/instar
      - src: packaging/help/instar.fish
        dst: /usr/share/fish/vendor_completions.d/instar.fish
      - src: packaging/help/instar.zsh
        dst: /usr/share/zsh/vendor-completions/_instar
        packager: deb
      - src: packaging/help/instar.zsh
        dst: /usr/share/zsh/site-functions/_instar
        packager: rpm
      - src: packaging/help/instard.8
        dst: /usr/share/man/man8/instard.8
      - src: packaging/help/instard.bash
        dst: /usr/share/bash-completion/completions/instard
      - src: packaging/help/instard.fish
        dst: /usr/share/fish/vendor_completions.d/instard.fish
      - src: packaging/help/instard.zsh
        dst: /usr/share/zsh/vendor-completions/_instard
        packager: deb
      - src: packaging/help/instard.zsh
        dst: /usr/share/zsh/site-functions/_instard
        packager: rpm
      - src: LICENSE
        dst: /usr/share/doc/instar/copyright
      - src: README.md
        dst: /usr/share/doc/instar/README.md
      - src: CHANGELOG.md
        dst: /usr/share/doc/instar/CHANGELOG.md
      - src: docs/*.md
        dst: /usr/share/doc/instar/docs/
      - src: docs/start/*.md
        dst: /usr/share/doc/instar/docs/start/
      - src: docs/services/*.md
        dst: /usr/share/doc/instar/docs/services/
      - src: docs/data/*.md
        dst: /usr/share/doc/instar/docs/data/
      - src: docs/operation/*.md
        dst: /usr/share/doc/instar/docs/operation/
      - src: docs/reference/*.md
        dst: /usr/share/doc/instar/docs/reference/
      - src: docs/images/*.png
        dst: /usr/share/doc/instar/docs/images/
      - src: examples/kubernetes/setup.yaml
        dst: /usr/share/doc/instar/examples/kubernetes/setup.yaml
      - src: examples/auditor/*
        dst: /usr/share/doc/instar/examples/auditor/
      - src: docs/openapi.json
        dst: /usr/share/doc/instar/docs/openapi.json
      - src: docs/drivers/*.md
        dst: /usr/share/doc/instar/docs/drivers/
      - src: docs/observability/alerts.yaml
        dst: /usr/share/doc/instar/docs/observability/alerts.yaml
      - src: docs/observability/grafana-instar.json
        dst: /usr/share/doc/instar/docs/observability/grafana-instar.json
      - src: packaging/hello.hcl
        dst: /usr/share/doc/instar/examples/hello.hcl
    scripts:
      postinstall: packaging/postinstall.sh
      preremove: packaging/preremove.sh
      postremove: packaging/postremove.sh
    deb:
      scripts:
        templates: packaging/templates # what debconf asks
  # The largest program, which not every node needs.
  - <<: *package
    id: scanner
    package_name: instar-scanner
    ids: [instar-scanner]
    description: |-
      Finds out what is inside the artifacts that instar runs.
      instard starts it to learn which packages an artifact has, and which vulnerabilities they have.
    contents:
      - src: LICENSE
        dst: /usr/share/doc/instar-scanner/copyright
    recommends: []
    scripts: {}
    deb: {}

# What is in each archive, as CycloneDX: the scanner that was just built reads it. Commands run in dist/.
sboms:
  - documents: ["{{ .ArtifactName }}.cdx.json"]
    cmd: sbom # packaging/build puts its folder into the PATH
    args: ["$artifact", "$document"]

checksum:
  name_template: checksums.txt

snapshot:
  version_template: "{{ .Env.INSTAR_VERSION }}" # of packaging/version

changelog:
  disable: true # CHANGELOG.md is written by hand

release:
  github:
    owner: instarhq
    name: instar
  disable: true # a web server has the releases
