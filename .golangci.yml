version: "2"
run:
  timeout: 0 # in CI the linter gets only the CPU time that the tests leave, so elapsed time says nothing
linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - funlen
    - gochecknoinits
    - gocognit
    - gocritic
    - godot
    - govet
    - ineffassign
    - intrange
    - lll
    - misspell
    - nakedret
    - nilerr
    - perfsprint
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    depguard:
      rules:
        main:
          deny:
            - {pkg: log$, desc: use log/slog}
            - {pkg: github.com/pkg/errors, desc: use errors and fmt}
            - {pkg: io/ioutil, desc: use io and os}
            - {pkg: github.com/gogo/protobuf, desc: use google.golang.org/protobuf}
            - {pkg: github.com/stretchr/testify, desc: use go-cmp}
            - {pkg: math/rand$, desc: use math/rand/v2}
        state-machine: # the same commands must have the same effect on every member
          files: ['**/internal/cluster/meta/state/*.go', '!$test']
          deny:
            - {pkg: time$, desc: the state machine has no clock; times are in the commands}
            - {pkg: math/rand, desc: the state machine is deterministic}
            - {pkg: crypto/rand, desc: the state machine is deterministic}
            - {pkg: sync, desc: the state machine starts no goroutine}
            - {pkg: context$, desc: the state machine starts no goroutine}
            - {pkg: golang.org/x/sync, desc: the state machine starts no goroutine}
            - {pkg: os$, desc: the state machine reads no file or environment}
            - {pkg: log/slog, desc: the state machine returns errors}
            - {pkg: github.com/hashicorp/raft, desc: package meta replicates the state machine}
            - {pkg: github.com/mqadmin/mqadmin/internal/cluster/meta$, desc: package meta replicates the state machine}
        pure: # the tests search all states of these packages
          files: ['**/internal/mqtt/ticket/*.go', '**/internal/engine/group/dispatch/*.go', '**/internal/engine/group/fate/*.go', '**/internal/engine/group/order/*.go', '**/internal/cluster/replica/protocol/*.go', '!$test']
          deny:
            - {pkg: time$, desc: the caller passes the time}
            - {pkg: sync, desc: the caller holds the lock}
            - {pkg: context$, desc: transitions do not wait}
            - {pkg: os$, desc: transitions do no I/O}
        # A folder of internal/ imports only the folders below it: docs/project-layout.md.
        layer-embedded:
          files: ['**/internal/**', '!**/internal/test/**', '!$test']
          deny: [{pkg: github.com/mqadmin/mqadmin/api/embedded, desc: it is above package broker}]
        layer-legacy:
          files: ['**/internal/**', '!**/internal/broker/*.go', '!**/internal/legacy/**', '!$test']
          deny: [{pkg: github.com/mqadmin/mqadmin/internal/legacy, desc: only package broker may depend on code for earlier releases}]
        layer-cli:
          files: ['**/internal/cli/**', '!$test']
          deny: [&broker {pkg: github.com/mqadmin/mqadmin/internal/broker, desc: it is in a higher layer}]
        layer-admin:
          files: ['**/internal/admin/**', '!$test']
          deny: [*broker, &cli {pkg: github.com/mqadmin/mqadmin/internal/cli, desc: it is in a higher layer}]
        layer-plugin:
          files: ['**/internal/plugin/**', '!$test']
          deny: [*broker, *cli, &admin {pkg: github.com/mqadmin/mqadmin/internal/admin, desc: it is in a higher layer}]
        layer-cluster:
          files: ['**/internal/cluster/**', '!$test']
          deny: [*broker, *cli, *admin, &plugin {pkg: github.com/mqadmin/mqadmin/internal/plugin, desc: it is in a higher layer}]
        layer-engine:
          files: ['**/internal/engine/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, &cluster {pkg: github.com/mqadmin/mqadmin/internal/cluster, desc: it is in a higher layer}]
        layer-storage:
          files: ['**/internal/storage/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, *cluster, &engine {pkg: github.com/mqadmin/mqadmin/internal/engine, desc: it is in a higher layer}]
        layer-config:
          files: ['**/internal/config/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, *cluster, *engine, &storage {pkg: github.com/mqadmin/mqadmin/internal/storage, desc: it is in a higher layer}]
        layer-observe:
          files: ['**/internal/observe/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, *cluster, *engine, *storage, &config {pkg: github.com/mqadmin/mqadmin/internal/config, desc: it is in a higher layer}]
        layer-mqtt:
          files: ['**/internal/mqtt/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, *cluster, *engine, *storage, *config, &observe {pkg: github.com/mqadmin/mqadmin/internal/observe, desc: it is in a higher layer}]
        layer-netio:
          files: ['**/internal/netio/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, *cluster, *engine, *storage, *config, *observe, &mqtt {pkg: github.com/mqadmin/mqadmin/internal/mqtt, desc: it is in a higher layer}]
        layer-base:
          files: ['**/internal/base/**', '!$test']
          deny: [*broker, *cli, *admin, *plugin, *cluster, *engine, *storage, *config, *observe, *mqtt, &netio {pkg: github.com/mqadmin/mqadmin/internal/netio, desc: it is in a higher layer}]
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - (*os.File).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Writer).Write
        - os.Remove
        - os.RemoveAll
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
    exhaustive:
      default-signifies-exhaustive: true
    funlen: {lines: 120, statements: 80}
    gocognit: {min-complexity: 45}
    lll: {line-length: 160, tab-width: 1}
    perfsprint: {strconcat: false}
    misspell:
      ignore-rules: [mosquitto]
    revive:
      rules:
        - name: exported
        - name: error-naming
        - name: error-strings
        - name: receiver-naming
        - name: var-naming
          arguments: [[], [], [{skipPackageNameChecks: true}]]
        - name: context-as-argument
        - name: increment-decrement
        - name: indent-error-flow
        - name: superfluous-else
    staticcheck:
      checks: ["all", "-ST1000", "-QF1008", "-QF1001"]
  exclusions:
    generated: strict
    presets: [common-false-positives]
    rules:
      # Tests are long tables and may leave errors of clean-up alone.
      - path: _test\.go
        linters: [errcheck, funlen, gocognit, unparam, revive, bodyclose, perfsprint, exhaustive]
      # An interpreter of gopher-lua is called L everywhere.
      - path: internal/plugin/lua
        text: captLocal
formatters:
  enable: [gofumpt]
