#!/bin/sh
# The container image's entry point. It takes the arguments and variables of Consul's.
# scripts/image-root makes the files that it refers to. The agent itself reads CONSUL_LOCAL_CONFIG,
# and has the last word on the data directory; see agent_config.h.
set -e
export PHAROS_IMAGE_DATA_OPTION=

launcher=/usr/libexec/pharos-launcher
[ -x $launcher ] && [ -z "${CONSUL_DISABLE_PERM_MGMT+set}" ] || launcher=
# Makes the working directory writable. A WORKDIR would change what relative paths mean, also in derived images.
# In such a directory, fs.protected_regular would forbid writes to a mounted file of another user.
[ -z "$launcher" ] || [ "$PWD" != / ] || [ -w / ] || [ -n "$(find / -maxdepth 1 -type f ! -user 0)" ] || "$launcher" || true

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
    if [ -n "$CONSUL_BIND_INTERFACE" ]; then
      # As in Consul's image, the first IPv4 address, which may be loopback or link-local.
      first="GetAllInterfaces | include \"name\" \"^$CONSUL_BIND_INTERFACE\$\" | include \"type\" \"IPv4\" | attr \"address\""
      set -- "-bind={{ or ($first) (GetInterfaceIP \"$CONSUL_BIND_INTERFACE\") }}" "$@"
    fi
    [ -z "$CONSUL_CLIENT_INTERFACE" ] || set -- "-client={{ GetInterfaceIP \"$CONSUL_CLIENT_INTERFACE\" }}" "$@"
    # Obeying them could expose the API of an agent that has listened on loopback so far.
    for name in ${CONSUL_BIND:+BIND} ${CONSUL_CLIENT:+CLIENT}; do
      echo "==> Ignoring CONSUL_$name; expected CONSUL_${name}_INTERFACE, or the address as an option" >&2
    done
    if [ -d "$CONSUL_CONFIG_DIR" ]; then
      # shellcheck disable=SC3013  # BusyBox and dash have -ef.
      [ "$CONSUL_CONFIG_DIR" -ef /consul/config ] || set -- "-config-dir=$CONSUL_CONFIG_DIR" "$@"
    elif [ -n "$CONSUL_CONFIG_DIR" ]; then
      echo "==> Ignoring CONSUL_CONFIG_DIR=$CONSUL_CONFIG_DIR; expected a directory" >&2
    fi
    [ ! -d /consul/config ] || set -- -config-dir=/consul/config "$@"  # A mount at /consul may lack it.
    set -- agent "$data" "$@"
    PHAROS_IMAGE_DATA_OPTION=$data
    ;;
  consul | pharos)
    shift
    for name in ${CONSUL_BIND_INTERFACE:+BIND_INTERFACE} ${CONSUL_CLIENT_INTERFACE:+CLIENT_INTERFACE} ${CONSUL_CONFIG_DIR:+CONFIG_DIR}; do
      [ "$1" != agent ] || echo "==> Ignoring CONSUL_$name; it applies only if the command begins with \"agent\"" >&2
    done
    ;;
  -*) ;;
  help | login | sync | watch) ;;  # BusyBox has commands of these names too.
  *) [ -z "$(command -v "$1")" ] || exec "$@" ;;
esac

if [ "$1" = agent ] && [ -n "$launcher" ]; then
  if [ ! -w /consul/data ] || [ ! -r /consul/config ] || [ -n "${CONSUL_ALLOW_PRIVILEGED_PORTS+set}" ]; then
    exec "$launcher" "$@"
  fi
fi
exec /usr/bin/pharos "$@"
