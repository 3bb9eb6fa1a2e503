#!/bin/sh
# Installs or upgrades Jetway. scripts/release fills in the two values below.
# All work begins in the last line, so a script whose download was cut off does nothing.
set -eu
release='@URL@'
checksums='@CHECKSUMS@'
usage='Usage: install.sh [RELEASE] [--to FOLDER]
RELEASE is the URL or the path of the folder with this script.
As root, it installs /usr/local/bin/jetway, and starts the router if systemd runs.
Without root, it installs ~/.local/bin/jetway. With --to, it only puts the program into FOLDER.'

fail() {
    printf 'install.sh: %s\n' "$1" >&2
    exit "${2:-1}"
}

has() {
    command -v "$1" >/dev/null 2>&1
}

download() {  # download URL FILE
    if has curl; then
        # As a snap, curl may not write to the file. Its --retry can't rewind a pipe.
        for pause in 0 1 2 4; do
            sleep $pause
            { curl -fsSLg --connect-timeout 30 --speed-time 60 --speed-limit 1 "$1" && : >"$2.done"; } |
                cat >"$2" || return
            [ ! -e "$2.done" ] || return 0
        done
        return 1
    elif has wget; then
        wget -q -O "$2" "$1"  # with its own timeout, since -T crashes some builds of BusyBox
    elif has python3; then
        python3 -c 'import socket, sys, urllib.request as u; socket.setdefaulttimeout(60); u.urlretrieve(*sys.argv[1:])' "$@"
    else
        fail "a download needs curl, wget or python3"
    fi
}

fetch() {  # fetch PATTERN: puts the release's file with such a name into $work, and checks it
    line=$(printf '%s\n' "$checksums" | grep -x "[0-9a-f]*  $1") || fail "this release has no file $1"
    name=${line##* }
    echo "Getting $name" >&2
    case $release in
        *://*) download "${release%/}/$name" "$work/$name" ;;
        *) cp -- "$release/$name" "$work/$name" ;;
    esac || fail "can't get ${release%/}/$name"
    [ "$(cd "$work" && sha256sum "$name")" = "$line" ] ||
        fail "$name has a wrong checksum, so nothing was installed. It is damaged, or of another release."
}

has_package() {
    dpkg-query --status "$1" 2>/dev/null | grep -q '^Status: .* installed$'
}

upgrade_packages() {
    work=$(mktemp -d)
    chmod 755 "$work"  # apt reads as another user
    fetch "jetway_.*_$(dpkg --print-architecture).deb"
    if has_package python3-jetway; then fetch "python3-jetway_.*.deb"; fi
    if has_package libjetway-dev; then fetch "libjetway-dev_.*_\(all\|$(dpkg --print-architecture)\).deb"; fi
    apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold "$work"/*.deb
}

# The file is downloaded beside its destination, because /tmp may forbid running programs.
fetch_program() {
    { mkdir -p -- "$to" && to=$(CDPATH='' cd -- "$to" && pwd) && work=$(mktemp -d "$to/.jetway-XXXXXX"); } ||
        fail "can't write to $to. Name another folder with --to."
    [ ! -d "$to/jetway" ] || fail "$to/jetway is a folder. Name another place with --to."
    fetch "jetway-linux-$(uname -m | sed s/arm64/aarch64/)"
    program=$work/$name
    chmod 755 "$program"
    version=$("$program" --version) || fail "the program doesn't run in $to. Name another folder with --to."
}

copy_program() {
    mv -f "$program" "$to/jetway"
    printf 'Installed %s as %s\n' "$version" "$to/jetway"
}

is_current() {
    [ "$(sha256sum 2>/dev/null <"$1")" = "$(sha256sum <"$program")" ]
}

install_for_system() {
    to=/usr/local/bin
    fetch_program
    if [ -d /run/systemd/system ]; then
        router=$(systemctl show --property MainPID jetway.service | sed s/.*=//)
        if is_current "/proc/$router/exe" && is_current "$to/jetway"; then
            echo "$version is installed already, and its router runs."
        else
            [ "$router" = 0 ] || echo "Restarting with $version. Open connections end, and a map repeats its running jobs."
            "$program" install
        fi
    else
        copy_program
        echo "systemd doesn't run here. Use 'jetway agent', or start 'jetway run' after 'init' or 'join'."
    fi
    if [ ! -e /usr/bin/jetway ] && has sudo && ! sudo -n jetway --version >/dev/null 2>&1; then
        if ln -sf "$to/jetway" /usr/bin/jetway; then
            echo "sudo doesn't search $to, so /usr/bin/jetway links to the program."
        else
            echo "sudo doesn't search $to, so type: sudo $to/jetway"
        fi
    fi
}

install_for_user() {
    fetch_program
    copy_program
    if [ "$(command -v jetway)" != "$to/jetway" ]; then
        printf 'Your shell does not find it there yet. Type its path, or add %s to PATH.\n' "$to"
    fi
}

main() {
    to='' work=''
    if [ -f "$0" ] && [ -f "$(dirname "$0")/SHA256SUMS" ]; then release=$(dirname "$0"); fi
    while [ $# -gt 0 ]; do
        case $1 in
            -h | --help) echo "$usage"; exit ;;
            --to) to=${2:-}; [ -n "$to" ] || fail "--to needs a folder" 2; shift ;;
            -*) fail "unknown option $1. $usage" 2 ;;
            *) release=$1 ;;
        esac
        shift
    done
    [ -n "$release" ] || fail "name the release's URL, as in: curl -fsSL URL/install.sh | sh -s URL" 2
    [ -d "$release" ] || [ "${release#*://}" != "$release" ] || fail "$release is no folder, and no URL with https:// or http://" 2
    [ "$(uname -s)" = Linux ] || fail "the router needs Linux. The manual's page on platforms says how others can call."
    has sha256sum || fail "the check of the download needs sha256sum"
    umask 022
    trap 'rm -rf "$work"' EXIT
    trap 'exit 130' HUP INT TERM
    if [ -n "$to" ] || [ "$(id -u)" != 0 ]; then
        to=${to:-${HOME:-}/.local/bin}
        install_for_user
    elif has_package jetway; then
        upgrade_packages
    else
        install_for_system
    fi
}

{ main "$@" </dev/null; }
