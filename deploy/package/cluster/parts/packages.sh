# Finds the package for each machine, and installs it there.
# shellcheck shell=bash

# Prints deb or tar for the name of a package.
kind_of_package() {
    case $1 in
    *.deb) echo deb ;;
    *.tar.gz | *.tgz) echo tar ;;
    *) fail "$1 is not a package of Cairn: name a .deb or .tar.gz file, or a directory with such files" ;;
    esac
}

# Prints the packages of a kind for an architecture, as `uname -m` calls it. The last argument is a package, a
# directory, or empty to take the first usual place that has any.
find_packages() {
    local kind=$1 architecture=$2 given=$3 debian=amd64 other='aarch64|arm64' place found
    if [ "$architecture" = aarch64 ]; then debian=arm64 other='x86_64|amd64'; fi
    [[ $architecture =~ ^(x86_64|aarch64)$ ]] || return 0
    if [ -f "$given" ]; then
        if [[ $(kind_of_package "$given") == "$kind" && ! ${given##*/} =~ $other ]]; then echo "$given"; fi
        return
    fi
    local places=("$given")
    # The last place is where an archive lies after it was unpacked without options.
    [ -n "$given" ] || places=(. target/package "$prefix/..")
    for place in "${places[@]}"; do
        case $kind in
        deb) found=("$place"/cairn_*_"$debian".deb) ;;
        tar) found=("$place"/cairn-*-linux-"$architecture".tar.gz) ;;
        esac
        if [ ${#found[@]} -gt 0 ]; then printf '%s\n' "${found[@]}" && return; fi
    done
}

check_package_argument() {
    [ -z "$1" ] || [ -e "$1" ] || fail "$1 does not exist"
    [ ! -f "$1" ] || kind_of_package "$1" >/dev/null
}

# Checks that a package which the operator has not named is no step back. An old one may lie around, and its format
# may be the same.
check_not_older() {
    local installed=${facts[$1 version]:-0} version=${2##*/cairn[-_]}
    version=${version%%_*}
    version=${version%%-linux-*}
    printf '%s\n' "$installed" "$version" | sort --version-sort --check=quiet ||
        problem "$1: $2 is older than its release $installed. To install that package, name the file"
}

# Adds the package for a machine to `facts`; fails if there is none. The second argument is as for `find_packages`. A
# machine keeps its kind of installation, because the two kinds have different paths.
choose_package() {
    local machine=$1 kind kinds found
    kinds=${facts[$machine installed]:-${facts[$machine has_apt]:+deb} tar}
    for kind in $kinds; do
        mapfile -t found < <(find_packages "$kind" "${facts[$machine architecture]}" "$2")
        [ ${#found[@]} -gt 0 ] || continue
        [ ${#found[@]} -eq 1 ] || problem "$machine: several packages fit, so name one of them: ${found[*]}"
        [ -f "$2" ] || check_not_older "$machine" "${found[0]}"
        facts["$machine package"]=${found[0]}
        return
    done
    return 1
}

# Adds the problem of a machine for which `choose_package` has failed. The last argument is the advice.
problem_of_package() {
    local wanted=.tar.gz
    case ${facts[$1 installed]:-${facts[$1 has_apt]:-}} in
    deb) wanted=.deb ;;
    yes) wanted='.deb or .tar.gz' ;;
    esac
    problem "$1: found no $wanted of Cairn for ${facts[$1 architecture]} in ${2:-this directory or target/package}: $3"
}

# Installs the chosen package on a machine.
send_package() {
    local package=${facts[$1 package]} checksum kind
    checksum=$(sha256sum <"$package")
    kind=$(kind_of_package "$package")
    echo "$1: installing ${package##*/}"
    on "$1" install_package "$kind" "${checksum%% *}" <"$package" ||
        fail "the installation on $1 has failed. Remove the cause, and repeat the command"
}
