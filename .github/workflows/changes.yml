# Tests each change. The release workflow also calls this one.
name: Changes

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

# In a container, the checkout belongs to another user.
env: { GIT_CONFIG_COUNT: 1, GIT_CONFIG_KEY_0: safe.directory, GIT_CONFIG_VALUE_0: "*" }

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # This image is Debian 12 with git and Go. The tests create namespaces and mount file systems.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 4g
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - run: .ci/run
