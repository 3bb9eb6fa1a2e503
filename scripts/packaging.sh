# shellcheck shell=bash
# What scripts/package and scripts/release share. The functions run in the folder with the sources.

usage_error() {
    echo "$(basename "$0"): $1. See $0 --help" >&2
    exit 2
}

# choose_architectures [NAME]: sets `wants_native`, and `cross` to +arm64 if a cross build is wanted.
# shellcheck disable=SC2034
choose_architectures() {
    local wanted=${1/amd64/x86_64}
    wants_native=1 cross=''
    case $(uname -m):${wanted/arm64/aarch64} in
        x86_64:) [[ -n ${JETWAY_BUILD:-} ]] || cross=+arm64 ;;
        x86_64:aarch64) wants_native='' cross=+arm64 ;;
        *: | *:"$(uname -m)") ;;
        *) usage_error "a machine with $(uname -m) can't build for $1; only aarch64 can be cross-built, on x86_64" ;;
    esac
}

# The licences come from dpkg's database, and only Debian's mirrors have the libraries for both architectures.
needs_build_env() {
    [[ -z ${JETWAY_IN_BUILD_ENV:-}${JETWAY_BUILD:-} ]] || return 1
    ! command -v dpkg-query >/dev/null || ./scripts/build-env --needed ||
        { [[ -n $cross ]] && ! grep -qx ID=debian /etc/os-release; }
}

# in_build_env FOLDER SETUP_OPTION COMMAND ...: the command gets a folder that both systems see, as its last argument.
in_build_env() {
    local destination=$1 file
    shift
    rm -rf build/debian-12/results
    ./scripts/build-env "$@" build/results >&2
    mkdir -p "$destination"
    for file in build/debian-12/results/*; do
        mv "$file" "$destination"
        echo "$destination/${file##*/}"
    done
}
