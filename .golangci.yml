# Every check that is switched off, and every exception, says why. `make lint` runs this over all modules.
version: "2"

run:
  timeout: 2h # in CI, the tests get the processors first

linters:
  default: none
  enable:
    - asasalint
    - bidichk
    - bodyclose
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errname
    - errorlint
    - exptostd
    - fatcontext
    - forbidigo
    - funlen
    - gocheckcompilerdirectives
    - gocritic
    - godox
    - govet
    - ineffassign
    - intrange
    - lll
    - makezero
    - mirror
    - misspell
    - nakedret
    - nilerr
    - noctx
    - nolintlint
    - predeclared
    - reassign
    - recvcheck
    - revive
    - rowserrcheck
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
    - whitespace
  settings:
    depguard:
      rules:
        # The import rules proper are checked by e2e/imports, over all transitive dependencies. This one
        # keeps replaced packages out.
        superseded:
          deny:
            - pkg: io/ioutil
              desc: replaced by io and os
            - pkg: math/rand$
              desc: math/rand/v2
            - pkg: github.com/pkg/errors
              desc: errors and fmt.Errorf with %w
    errcheck:
      exclude-functions:
        # Output for people: if it cannot be written, an error cannot be written, either.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      forbid:
        - pattern: ^time\.Sleep$
          msg: poll with a deadline, or select on a timer and the context
        - pattern: ^(print|println)$
          msg: left over from debugging
      analyze-types: true
    funlen:
      lines: 100 # generous, so that no line is made wider or denser to fit
      statements: -1 # lines are what a reader sees
      ignore-comments: true
    gocritic:
      enabled-tags: [diagnostic, performance]
      disabled-checks:
        # Contract types are passed by value on purpose: callee and caller must not share them.
        - hugeParam
        - rangeValCopy
        # "../.." reads better than its parts.
        - filepathJoin
        # The compiler compares string(bytes) without converting.
        - stringXbytes
        # Deferred calls before os.Exit are kept out of main by its shape (main calls run).
        - exitAfterDefer
    govet:
      enable-all: true
      disable:
        # Fields stand in the order in which they are best read.
        - fieldalignment
        # err in an inner scope is idiomatic; staticcheck finds the assignments that are lost by it.
        - shadow
    lll:
      line-length: 120
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      enable-all-rules: false
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
        - name: var-naming
          arguments:
            - []
            - []
            - - skip-package-name-checks: true # e2e/bench/store and the like are named after what they measure
    staticcheck:
      checks:
        - all
        # Package comments are revive's, which also accepts them in doc.go of a main package.
        - -ST1000
        # The wire's generated names and HCL's own decide about initialisms.
        - -ST1003
        # Comment forms are revive's.
        - -ST1020
        - -ST1021
        - -ST1022
  exclusions:
    generated: strict
    rules:
      # Tests may be long where they are tables, and may drop what a clean-up returns.
      - path: _test\.go$
        linters: [funlen]
      # A test's server and client end with the test; a context would only repeat t.Context.
      - path: _test\.go$
        linters: [noctx]
      # Listening and asking for a local process never wait.
      - text: (net\.Listen|exec\.Command) must not be called
        linters: [noctx]
      # A closed body is what the test's own helper hands out.
      - path: _test\.go$
        linters: [bodyclose]
      # The tag of a field cannot be broken into lines.
      - source: '`\w+:".*"`'
        linters: [lll]
      # Conformance suites are tests in all but their file names.
      - path: (^|/)(coretest|sdktest)/
        linters: [funlen]
      # So is the harness of e2e.
      - path: (^|/)e2e/lib/harness/
        linters: [funlen, noctx, bodyclose]
      # age prefers post-quantum keys. Released versions, and the age of Debian 12, can only use X25519.
      - text: 'SA1019: filippo\.io/age\.\w+X25519'
        linters: [staticcheck]
      # The stand-in for CloudWatch needs plain values of CBOR. The successor of this package needs a schema of the API.
      - path: (^|/)ec2test/metrics\.go$
        text: 'SA1019: github\.com/aws/smithy-go/encoding/cbor'
        linters: [staticcheck]

issues:
  # All of them, at once.
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gofumpt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/instarhq/instar]
  exclusions:
    generated: strict
