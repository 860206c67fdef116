name: Toolchain
description: Puts micromamba, and the GCC, Python and Node.js of deploy/toolchain, on PATH. The job's image supplies Go.
runs:
  using: composite
  steps:
    # This is v3.2.1. The tag of another party's action could be moved.
    - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
    - run: deploy/toolchain >>"$GITHUB_PATH"
      shell: bash
