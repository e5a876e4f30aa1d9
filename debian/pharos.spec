# The .rpm package. scripts/package passes the version, and the unpacked .deb as the content.
Name: pharos
Version: %{pharos_version}
Release: 1
Summary: DNS-first service discovery
License: Apache-2.0 AND LGPL-2.1-or-later AND LGPL-3.0-only AND BSD-2-Clause AND BSD-3-Clause AND MIT AND curl AND Zlib
Requires(pre): /usr/sbin/useradd
AutoReqProv: no

# The program stays the same file as in the other packages.
%global __os_install_post %{nil}
%global _build_id_links none

%description
An agent on each node resolves names such as redis.service.consul from memory
and forwards all other queries to the node's resolvers. Names, answers and
configuration are compatible with Consul.

%install
cp -a %{pharos_files}/etc %{pharos_files}/usr %{buildroot}
rm -r %{buildroot}/usr/share/lintian
install -D -m 644 %{pharos_files}/lib/systemd/system/pharos.service -t %{buildroot}/usr/lib/systemd/system
cp %{buildroot}/usr/share/pharos/pharos.hcl %{buildroot}/etc/pharos.d
install -d %{buildroot}/var/lib/pharos
install -D -m 644 /usr/share/common-licenses/Apache-2.0 %{buildroot}/usr/share/doc/pharos/LICENSE
mv %{buildroot}/usr/share/zsh/vendor-completions %{buildroot}/usr/share/zsh/site-functions

%pre
getent passwd pharos >/dev/null ||
  useradd --system --user-group --home-dir /var/lib/pharos --shell /sbin/nologin --comment 'Pharos agent' pharos
# Created here, as rpm would reset their owners at each upgrade, which `pharos takeover` may have changed.
if [ "$1" -eq 1 ] && [ ! -e /etc/pharos.d/consul.args ]; then
  install -d -g pharos -m 2750 /etc/pharos.d
  install -d -o pharos -g pharos -m 750 /var/lib/pharos
fi
[ ! -e /etc/pharos.d/consul.args ] || getcap /usr/bin/pharos 2>/dev/null | sed 's/^[^ ]* //' >/run/pharos-capabilities

%post
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
if [ "$1" -eq 1 ]; then
  config=/etc/pharos.d/pharos.hcl
  if [ -e /etc/pharos.d/consul.args ] && [ "$(cat $config)" = "$(cat /usr/share/pharos/pharos.hcl)" ]; then
    echo "This node has moved from Consul, so $config does not get the example, which describes a server."
    mv $config.rpmsave $config 2>/dev/null || install -m 644 /dev/null $config
  fi
  systemctl --quiet enable pharos.service || true
  /usr/lib/pharos/service-hook install
else
  /usr/lib/pharos/service-hook upgrade
fi

%preun
if [ "$1" -eq 0 ]; then
  [ ! -e /etc/pharos.d/consul.args ] ||
    echo "Warning: Pharos runs in Consul's place, so this node will have no agent. Install Pharos again, and run: pharos takeover"
  pharos setup -uninstall || true
  systemctl --quiet disable --now pharos.service || true
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%triggerun -- consul, consul-enterprise
[ "$2" -gt 0 ] || /usr/lib/pharos/service-hook before-consul-removal

%triggerpostun -- consul, consul-enterprise
[ "$2" -gt 0 ] || /usr/lib/pharos/service-hook after-consul-removal

%files
/usr/bin/pharos
/usr/lib/pharos
/usr/lib/systemd/system/pharos.service
/usr/share/bash-completion/completions/pharos
/usr/share/fish/vendor_completions.d/pharos.fish
/usr/share/zsh/site-functions/_pharos
/usr/share/doc/pharos
/usr/share/pharos
/usr/share/man/man*/pharos*
%ghost %dir %attr(2750, root, pharos) /etc/pharos.d
%config(noreplace) %attr(640, root, pharos) /etc/pharos.d/pharos.hcl
%ghost %dir %attr(750, pharos, pharos) /var/lib/pharos
