name: tools
description: Installs the tools of docs/development/contributing.md that Debian 12 has only in older versions.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # The builds of actions/setup-python need a newer C library than Debian 12 has.
    - name: Install Python and GCC
      shell: bash
      run: |
        apt-get install --yes --no-install-recommends build-essential
        create() { micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$@"; }
        create /opt/python "python=$(cat .python-version)"
        ln -s /opt/python/bin/python3 /usr/local/bin/python3
        create /opt/gcc gcc_impl_linux-64=16 gxx_impl_linux-64=16
        # With this system root, GCC uses Debian's headers and libraries.
        for name in cc gcc c++ g++; do
          printf '#!/bin/sh\nexec /opt/gcc/bin/x86_64-conda-linux-gnu-%s --sysroot=/ "$@"\n' "$name" >"/usr/local/bin/$name"
          chmod +x "/usr/local/bin/$name"
        done
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
    - name: Install Maven
      shell: bash
      env:
        VERSION: 3.10.3
      run: |
        curl -fsS "https://archive.apache.org/dist/maven/maven-3/$VERSION/binaries/apache-maven-$VERSION-bin.tar.gz" |
          tar -xz -C /opt
        ln -s "/opt/apache-maven-$VERSION/bin/mvn" /usr/local/bin/mvn
