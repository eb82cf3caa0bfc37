# Every check is a step of .ci/run, so the same command repeats a failure locally.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1" # vulnerabilities and versions of Go are published without a commit
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}, Go ${{ matrix.go }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # The default steps include readme, which runs the README's commands.
          - { name: Linux, os: ubuntu-latest, go: "1.27", steps: "" }
          - { name: Linux, os: ubuntu-latest, go: stable, steps: vet readme clean }
          - { name: macOS, os: macos-latest, go: stable, steps: readme clean }
          - { name: Windows, os: windows-latest, go: "1.27", steps: short clean }
          - { name: govulncheck, os: ubuntu-latest, go: "1.27", steps: vuln }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the pins name earlier commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ matrix.go }}
          check-latest: true # govulncheck also judges the standard library
          cache-dependency-path: "**/go.sum"
      - run: .ci/run ${{ matrix.steps }}
        shell: bash
      - name: Report the tests that are not known to pass on Windows
        if: runner.os == 'Windows'
        run: .ci/run readme || echo "::warning::go test work fails on Windows"
        shell: bash
        timeout-minutes: 40
        continue-on-error: true # also after a timeout
