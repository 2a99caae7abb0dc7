# Builds the files of a release for a tag, and keeps them as an artifact of the run. It publishes nothing.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:12
      # debootstrap and buildah mount file systems. The overlays of buildah need a volume below them.
      options: --privileged --volume /var/lib/containers --volume /var/tmp
    steps:
      # Without Git, the checkout would have no commit.
      - run: apt-get update && apt-get install --yes --no-install-recommends bzip2 ca-certificates curl git make
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/tools
      - run: make release
        env:
          CAIRN_TAG: ${{ github.ref_name }}
          CAIRN_MAINTAINER: ${{ vars.CAIRN_MAINTAINER }}
      - uses: actions/upload-artifact@v7
        with:
          name: cairn-${{ github.ref_name }}
          path: target/dist
          if-no-files-found: error
          compression-level: 0
