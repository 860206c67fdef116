# Builds, tests and publishes the release of a tag. A manual run stops before publishing. docs/RELEASING.md has the steps.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

# In a container, the checkout belongs to another user.
env: { GIT_CONFIG_COUNT: 1, GIT_CONFIG_KEY_0: safe.directory, GIT_CONFIG_VALUE_0: "*" }

jobs:
  test:
    uses: ./.github/workflows/changes.yml

  # This job runs other people's build tools, so it has no secret and cannot write to the repository.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      # Go's checksum database verifies these versions. The tag of another party's action could be moved.
      - run: go install helm.sh/helm/v4/cmd/helm@v4.3.3
      - run: go install github.com/anchore/syft/cmd/syft@v1.58.0
      - if: github.event_name == 'push'
        run: deploy/packaging/publish --check "$GITHUB_REF_NAME"
        env:
          REGISTRY: ${{ vars.REGISTRY }}
      - run: deploy/packaging/release --output build/release
      - run: tests/packages build/release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/release
      - run: tar -x -C build -f build/release/holdfast-site-*.tar.xz --one-top-level=site --strip-components=1
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site
          retention-days: 30 # The job `site` may be repeated after a failure.

  # This job has the signing key, so it uses no container image, and only GitHub's own actions.
  publish:
    if: github.event_name == 'push'
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: build/release
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: sudo deploy/install-deps publish
      - run: deploy/packaging/sign build/release
        env:
          HOLDFAST_SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
      - run: deploy/packaging/publish "$GITHUB_REF_NAME" build/release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}

  # PyPI and npm accept the identity of these two jobs in place of a password. The jobs run other people's tools, so their
  # environment is not that of the signing key. Each job skips what an earlier attempt has uploaded.
  pypi:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: libraries
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: python3 -m venv venv && venv/bin/pip install 'twine>=7,<8'
      - run: venv/bin/twine upload --non-interactive --skip-existing holdfast_client-*

  npm:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: libraries
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - run: |
          version=${GITHUB_REF_NAME#v}
          file=./holdfast-mq-$version.tgz
          uploaded=$(npm view "holdfast-mq@$version" dist.shasum 2>/dev/null) || true
          [[ "$uploaded  $file" == "$(sha1sum "$file")" ]] || npm publish "$file"

  site:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      id-token: write
      pages: write
    steps:
      - uses: actions/deploy-pages@v5
