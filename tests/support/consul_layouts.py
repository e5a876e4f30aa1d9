"""The ways in which Consul is installed on a Machine, after those of its package and of the usual modules."""
import collections

# `config` is the main file and `folder` has the definitions. `reload` is what the installer runs after it has added one.
Layout = collections.namedtuple("Layout", "config folder install reload unit", defaults=["consul"])


def unit(service, section="", name="consul", folder="/etc/systemd/system"):
    return (f"mkdir -p {folder}\ncat >{folder}/{name}.service <<'END'\n[Unit]\n{section}\n[Service]\n{service}\n"
            "[Install]\nWantedBy=multi-user.target\nEND\n")


def script(path, text):
    return f"install -D /dev/stdin {path} <<'END'\n#!/bin/sh\n{text}\nEND\n"


HANG_UP = "ExecReload=/bin/kill -HUP $MAINPID"
PACKAGE_FILES = "install -D consul package/usr/bin/consul\ninstall -D -m 644 /dev/null package/etc/consul.d/consul.hcl\n" + unit(
    f"Type=notify\nUser=consul\nEnvironmentFile=-/etc/consul.d/consul.env\nExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d/\n"
    f"{HANG_UP}\nKillMode=process\nRestart=on-failure", "ConditionFileNotEmpty=/etc/consul.d/consul.hcl", folder="package/usr/lib/systemd/system")
STOP = "systemctl --no-reload disable consul; systemctl stop consul"
DEB = (PACKAGE_FILES + script("package/DEBIAN/prerm", f'[ "$1" != remove ] || {{ {STOP}; }}; true')
       + script("package/DEBIAN/postrm", 'case $1 in purge) userdel consul ;; upgrade) systemctl daemon-reload; systemctl restart consul ;; esac; true')
       + r"""printf 'Package: consul\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: Consul\n' >package/DEBIAN/control
echo /etc/consul.d/consul.hcl >package/DEBIAN/conffiles
dpkg-deb -Znone -b package consul.deb
dpkg -i consul.deb
""")
RPM = PACKAGE_FILES + f"""cat >consul.spec <<'END'
Name: consul
Version: 1
Release: 1
Summary: Consul
License: none
AutoReqProv: no
%global _binary_payload w.ufdio
%description
%preun
[ "$1" != 0 ] || {{ {STOP}; }}; true
%files
/usr/bin/consul
/usr/lib/systemd/system/consul.service
%config(noreplace) /etc/consul.d/consul.hcl
END
rpmbuild --quiet -bb --buildroot /root/package consul.spec
rpm -i --nodeps rpmbuild/RPMS/*/consul-*.rpm
"""
LOCAL = "install consul /usr/local/bin\n"
USUAL = "/etc/consul.d/consul.hcl", "/etc/consul.d"
DAEMON = "start-stop-daemon --pidfile /run/consul.pid --exec /usr/local/bin/consul --name consul"

PACKAGES = {"deb": Layout(*USUAL, DEB, "systemctl reload consul"), "rpm": Layout(*USUAL, RPM, "systemctl reload consul")}
LAYOUTS = {
    "package": PACKAGES["deb"],
    "ansible": Layout("/etc/consul/config.json", "/etc/consul.d", LOCAL + unit(
        "User=consul\nPIDFile=/run/consul/consul.pid\nPermissionsStartOnly=true\nExecStartPre=/usr/bin/install -d -o consul /run/consul\n"
        "ExecStart=/usr/local/bin/consul agent \\\n  -config-file=/etc/consul/config.json \\\n  -config-dir=/etc/consul.d \\\n"
        f"  -pid-file=/run/consul/consul.pid\n{HANG_UP}\nKillMode=process\nRestart=on-failure\nRestartSec=42s\nStandardOutput=null",
        folder="/lib/systemd/system"), "pkill -HUP --pidfile /run/consul/consul.pid"),
    "puppet": Layout("/etc/consul/config.json", "/etc/consul",
                     "install -D consul /opt/archives/consul-1/consul; ln -s /opt/archives/consul-1/consul /usr/local/bin\n" + unit(
                         f"Type=notify\nUser=consul\nExecStart=/usr/local/bin/consul agent \\\n  -config-dir /etc/consul \n{HANG_UP}\nRestart=on-failure"),
                     "consul reload -http-addr=127.0.0.1:8500"),
    "chef": Layout("/etc/consul/consul.json", "/etc/consul/conf.d",
                   "install -D consul /opt/consul/1/consul; ln -s /opt/consul/1/consul /usr/local/bin\n" + unit(
                       "ExecStart = /opt/consul/1/consul agent -config-file=/etc/consul/consul.json -config-dir=/etc/consul/conf.d\n"
                       f"{HANG_UP}\nUser = consul\nWorkingDirectory = /var/lib/consul"), "systemctl reload consul"),
    "sandbox": Layout(*USUAL, LOCAL + unit(
        'User=consul\nEnvironment="OPTIONS=-config-dir=/etc/consul.d -data-dir=/var/lib/consul"\nExecStart=/usr/local/bin/consul agent $OPTIONS\n'
        "ExecStop=/usr/local/bin/consul leave\nRestart=always\nProtectSystem=strict\nStateDirectory=consul\nCapabilityBoundingSet=\n"
        "SystemCallFilter=~sched_setattr"), "consul reload"),
    "init": Layout(*USUAL, LOCAL + script("/etc/init.d/consul", f"""### BEGIN INIT INFO
# Provides: consul
# Default-Start: 2 3 4 5
### END INIT INFO
case $1 in
start) {DAEMON} --start --chuid consul --background --make-pidfile -- agent -config-dir=/etc/consul.d ;;
stop) {DAEMON} --stop --retry 20 ;;
reload) {DAEMON} --stop --signal HUP ;;
esac"""), "/etc/init.d/consul reload"),
    "shell": Layout(*USUAL, LOCAL + unit(
        "User=consul\nExecStart=/bin/sh -c 'exec /usr/local/bin/consul agent -config-dir=/etc/consul.d -node=$(hostname)'\n"
        "ExecReload=/usr/bin/pkill -HUP -x consul"), "systemctl reload consul"),
    "loop": Layout(*USUAL, LOCAL + script("/usr/local/bin/run-consul", "while true; do consul agent -config-dir=/etc/consul.d; done")
                   + unit("User=consul\nExecStart=/usr/local/bin/run-consul"), "consul reload"),
    "wrapper": Layout(*USUAL, LOCAL + unit("User=consul\nExecStart=/bin/sh -c 'consul agent -config-dir=/etc/consul.d | cat'", name="discovery"),
                      "consul reload", unit="discovery"),
    "supervisor": Layout(*USUAL, LOCAL + unit(
        "ExecStart=/bin/sh -c 'while true; do setpriv --reuid consul --regid consul --clear-groups consul agent -config-dir=/etc/consul.d; done'",
        name="supervisor"), "pkill -HUP -x consul", unit="supervisor"),
}
