# Runs the unit tests under all sanitizers, the upgrade drill, and the random searches with new seeds. tests/README.md
# states when a search passes. The log has their reports.
name: Nightly

on:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:

permissions:
  contents: read

# In a container, the checkout belongs to another user.
env: { GIT_CONFIG_COUNT: 1, GIT_CONFIG_KEY_0: safe.directory, GIT_CONFIG_VALUE_0: "*" }

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size 4g
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # The upgrade drill builds a released commit.
      - uses: ./.github/actions/toolchain
      - run: tests/run nightly
      - name: Keep the fuzzers' findings
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          path: build-fuzz/artifacts
          if-no-files-found: ignore
