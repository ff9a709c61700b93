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
      # The image of GCC is a Debian without CMake.
      - run: >
          mkdir "$RUNNER_TEMP/cmake" &&
          curl -fsSL https://github.com/Kitware/CMake/releases/download/v4.4.4/cmake-4.4.4-linux-x86_64.tar.gz |
          tar -xz --strip-components=1 -C "$RUNNER_TEMP/cmake"
      # The tests need Debian's packages, and the host's devices and cgroups.
      - run: >
          docker run --rm --init --privileged --cgroupns=host -v /dev:/dev -v /tmp
          -v "$PWD:/src" -v "$RUNNER_TEMP/cmake:/opt/cmake:ro" -e CI=true gcc:16
          sh -c 'ln -s /opt/cmake/bin/* /usr/local/bin && exec /src/.ci/run'
