# Every check is a step of .ci/run, so the same command repeats a failure locally.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1" # vulnerabilities are published without a commit
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # The default steps include readme, which runs the README's commands.
          - { name: Linux, os: ubuntu-latest, steps: "" }
          - { name: macOS, os: macos-latest, steps: readme clean }
          - { name: Windows, os: windows-latest, steps: readme clean }
          - { name: govulncheck, os: ubuntu-latest, steps: vuln }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the pins name earlier commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true # govulncheck also judges the standard library
          cache-dependency-path: "**/go.sum"
      - run: .ci/run ${{ matrix.steps }}
        shell: bash
