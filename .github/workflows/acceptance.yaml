# Runs short forms of the long suites, so that none of them breaks unnoticed.
name: acceptance

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  acceptance:
    runs-on: ubuntu-24.04
    # Includes the builds of this commit and of the last release, from empty caches.
    timeout-minutes: 240
    container:
      image: debian:12
      # Tests mount loop devices and start containers, whose overlays need a volume below them.
      options: >-
        --privileged --init --shm-size 5g --volume /dev:/dev
        --volume /var/lib/containers --volume /var/tmp --volume /tmp
    env:
      CAIRN_CACHE: /var/tmp/cairn
    steps:
      # Without Git, the checkout would have no commit.
      - run: apt-get update && apt-get install --yes --no-install-recommends bzip2 ca-certificates curl git make
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # Some tests read the previous release.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/tools
      - run: make acceptance
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: acceptance-logs
          path: /var/tmp/cairn/suites/*-acceptance
