# Functions for server binaries of either architecture. Source this file in bash.
# shellcheck shell=bash

fail() {
    echo "$0: $*" >&2
    exit 1
}

# Prints the architecture of a binary, as `uname -m` names it.
architecture_of() {
    case $(LC_ALL=C readelf --file-header "$1") in
    *Machine:*X86-64*) echo x86_64 ;;
    *Machine:*AArch64*) echo aarch64 ;;
    *) fail "$1 is not a program for x86_64 or aarch64" ;;
    esac
}

# Prints the architecture of a binary, as Debian and container images name it.
debian_architecture_of() {
    architecture_of "$1" | sed -e s/x86_64/amd64/ -e s/aarch64/arm64/
}

# run_binary BINARY ARGUMENT…: runs a binary, if necessary with QEMU and the libraries of the cross-compiler.
run_binary() {
    local architecture
    architecture=$(architecture_of "$1")
    if [ "$architecture" = "$(uname -m)" ]; then
        "$@"
    else
        "qemu-$architecture-static" -L "/usr/$architecture-linux-gnu" "$@"
    fi
}

# Prints the oldest version of glibc that can load a binary.
glibc_version_of() {
    readelf --version-info "$1" | grep -oP 'GLIBC_\K[0-9.]+' | sort --version-sort | tail -n 1
}

# Prints the shared libraries of a binary, other than glibc and libgcc.
other_libraries_of() {
    readelf --dynamic "$1" | sed -En '/\[(ld-linux.*|lib(c|dl|gcc_s|m|pthread|rt|util))\.so/d; s/.*NEEDED.*\[(.*)\]/\1/p'
}
