name: gate
on: [push, pull_request]
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      # The tests need Debian's packages, and the host's devices and cgroups.
      - run: >
          docker run --rm --init --privileged --cgroupns=host -v /dev:/dev -v /tmp
          -v "$PWD:/src" -e CI=true debian:12 /src/.ci/run
