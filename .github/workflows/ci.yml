name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # runs the job "weekly", and finds vulnerabilities that were published since the last commit
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}-${{ github.event_name }} # a push must not wait for the weekly jobs
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        stage: [test, faults, race, checks, python, bench-count, core, simulations, clusters, commands, console, plugins, sinks, interop, deploy, tools]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the version number is derived from the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          cache: false # it would share one cache among the stages, which compile different things
      - uses: actions/setup-python@v6
        with:
          python-version-file: api/python/.python-version
      - uses: actions/cache@v4
        with:
          path: /var/tmp/ci-cache
          key: ${{ matrix.stage }}-${{ hashFiles('**/*.sum') }}-${{ github.sha }}
          restore-keys: |
            ${{ matrix.stage }}-${{ hashFiles('**/*.sum') }}-
            ${{ matrix.stage }}-
      # As root, the script installs the test servers, and tests can create network namespaces.
      - run: >-
          sudo env "PATH=$PATH" XDG_CACHE_HOME=/var/tmp/ci-cache GOMODCACHE=/var/tmp/ci-cache/modules
          .ci/run ${{ matrix.stage }}
      - name: Let the runner save the cache
        run: sudo chown -R "$USER" /var/tmp/ci-cache

  # These checks take too long for each push, and new seeds can have findings that no recent commit has caused.
  weekly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [soak STEPS=simulation MINUTES=30, sabotage, bench-growth]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: make ${{ matrix.target }} # a failed seed prints the command that repeats it

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@latest ./...

  windows:
    runs-on: windows-latest
    timeout-minutes: 20
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - name: Build
        run: go build -o bin/ ./cmd/broker ./cmd/mqadmin
      - name: Test the named pipe, whose access list Wine does not apply
        run: go test -v ./internal/base/namedpipe
      - name: Install and start the service
        run: |
          mkdir C:/mqadmin
          cat >C:/mqadmin/broker.conf <<'EOF'
          listener.tcp.default = 127.0.0.1:1883
          listener.http.default = 127.0.0.1:8888
          data_dir = C:/mqadmin/data
          run_dir = C:/mqadmin/run
          log_dir = C:/mqadmin/log
          EOF
          bin/broker.exe install --config C:/mqadmin/broker.conf
          bin/broker.exe start
      - name: Check that it serves
        run: |
          sc.exe query mqadmin | grep RUNNING
          curl --fail --silent --show-error http://127.0.0.1:8888/health
          bin/mqadmin.exe --socket C:/mqadmin/run/admin.sock cluster show --wait-ready
          bin/broker.exe reload
          bin/mqadmin.exe --socket C:/mqadmin/run/admin.sock audit show | grep 'sid S-1-'
      - name: Stop and remove the service
        run: |
          bin/broker.exe stop
          bin/broker.exe uninstall
      - name: Show the logs
        if: failure()
        run: tail -n 100 C:/mqadmin/log/*.log
