# shellcheck shell=bash
# Sourced by the scripts beside it: they run from the root of the project, and explain themselves by
# the comment they begin with.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# An ordinary user's PATH lacks the servers and network tools that tests run.
PATH=$PATH:/usr/sbin

# macOS has no such file.
# shellcheck disable=SC1091
os_release() { [ ! -r /etc/os-release ] || (. /etc/os-release && echo "${!1:-}"); }
system_name=$(os_release PRETTY_NAME)
system_name=${system_name:-$(uname -s)}
# The Debian release, and the version of LLVM that is used on it.
debian=$(os_release VERSION_CODENAME)
# shellcheck disable=SC2034
if [ "$debian" = trixie ]; then llvm=19; else llvm=14; fi

# Prints the comment at the head of the calling script.
usage() { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "scripts/$(basename "$0")"; }
case "${1:-}" in -h | --help) usage && exit 0 ;; esac

die() {
  echo "${0##*/}: $*" >&2
  exit 2
}

is_debian() { [ "$debian" = bookworm ] || [ "$debian" = trixie ]; }
require_debian() {
  is_debian || die "this is $system_name; expected Debian 12 or 13. To build in a container, see docs/guides/containers.md"
}

# Chooses what to build for; without an argument, this machine. For a cross build it sets the suffix of its folders,
# the prefix of its tools, and the Debian root with its libraries. All three are empty otherwise.
# shellcheck disable=SC2034
choose_architecture() {
  require_debian
  architecture=${1:-$(dpkg --print-architecture)} cross='' tools='' sysroot=''
  [ "$architecture" != "$(dpkg --print-architecture)" ] || return 0
  [ "$architecture" = arm64 ] || die "the architecture is \"$architecture\"; expected arm64 or that of this machine"
  cross=-arm64 tools=aarch64-linux-gnu- sysroot=$PWD/build-packages/arm64
}

# `ccache COMPILER` where ccache is installed, else COMPILER.
cached() { if command -v ccache >/dev/null; then echo "ccache $1"; else echo "$1"; fi; }

# Says once, on standard error and in bold where that can be seen, what begins.
say() { if [ -t 2 ]; then printf '\033[1m== %s\033[0m\n' "$*" >&2; else echo "== $*" >&2; fi; }
