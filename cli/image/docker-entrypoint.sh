#!/bin/sh
# The container image's entry point. It takes the arguments and variables of Consul's.
# scripts/image-root makes the files that it refers to.
set -e

if [ $# -eq 0 ]; then
  set -- agent -dev -client=0.0.0.0
  for file in /etc/pharos.d/* /etc/pharos.d/.[!.]* /etc/pharos.d/..?*; do
    [ ! -e "$file" ] || set -- agent -data-dir=/data -config-dir=/etc/pharos.d
  done
fi

case $1 in
  agent)
    shift
    data=-data-dir=/consul/data
    for argument; do
      # A flag would override the data_dir of a configuration that the arguments name.
      case ${argument%%=*} in
        -config-dir | --config-dir | -config-file | --config-file | -hcl | --hcl) data=-config-file=/usr/share/pharos/image.hcl ;;
      esac
    done
    # Data that an earlier version stored in spite of this variable stays in use.
    [ -z "$CONSUL_DATA_DIR" ] || [ -e /consul/data/node-id ] || data=-data-dir=$CONSUL_DATA_DIR
    # The given options come last, and so take precedence.
    [ -z "$CONSUL_BIND_INTERFACE" ] || set -- "-bind={{ GetInterfaceIP \"$CONSUL_BIND_INTERFACE\" }}" "$@"
    [ -z "$CONSUL_CLIENT_INTERFACE" ] || set -- "-client={{ GetInterfaceIP \"$CONSUL_CLIENT_INTERFACE\" }}" "$@"
    [ -z "$CONSUL_LOCAL_CONFIG" ] || set -- "-hcl=$CONSUL_LOCAL_CONFIG" "$@"
    if [ -d "$CONSUL_CONFIG_DIR" ]; then
      # shellcheck disable=SC3013  # BusyBox and dash have -ef.
      [ "$CONSUL_CONFIG_DIR" -ef /consul/config ] || set -- "-config-dir=$CONSUL_CONFIG_DIR" "$@"
    elif [ -n "$CONSUL_CONFIG_DIR" ]; then
      echo "==> Ignoring CONSUL_CONFIG_DIR=$CONSUL_CONFIG_DIR; expected a directory" >&2
    fi
    [ ! -d /consul/config ] || set -- -config-dir=/consul/config "$@"  # A mount at /consul may lack it.
    set -- agent "$data" "$@"
    ;;
  consul | pharos) shift ;;
  -*) ;;
  help | login | sync | watch) ;;  # BusyBox has commands of these names too.
  *) [ -z "$(command -v "$1")" ] || exec "$@" ;;
esac

if [ "$1" = agent ] && [ -z "${CONSUL_DISABLE_PERM_MGMT+set}" ]; then
  if [ ! -w /consul/data ] || [ ! -r /consul/config ] || [ -n "${CONSUL_ALLOW_PRIVILEGED_PORTS+set}" ]; then
    exec /usr/libexec/pharos-launcher "$@"
  fi
fi
exec /usr/bin/pharos "$@"
