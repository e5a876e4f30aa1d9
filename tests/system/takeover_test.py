"""`pharos takeover` on a machine where systemd runs Consul, and where another unit requires it."""
import unittest

from tests import support
from tests.support import SERVER, Cluster, machine, namespace, until, veth
from tests.support.consul import CONSUL, Consul, Denials, following

OLD, NEW, NODE = "10.0.0.1", "10.0.0.2", "10.0.0.10"
CLUSTERS = [f"-from={OLD}:8500", f"-http-addr={NEW}:8500"]
INSTALL_CONSUL = f"""
useradd --system consul
install -d -o consul -g consul -m 750 /etc/consul.d /opt/consul
echo 'data_dir = "/opt/consul"  bind_addr = "{NODE}"  retry_join = ["{OLD}"]  disable_update_check = true' >/etc/consul.d/consul.hcl
echo 'service {{ name = "web" }}  # Ours.' >/etc/consul.d/web.hcl
cat >/etc/systemd/system/consul.service <<END
[Service]
User=consul
ExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d -node=web-1
ExecStop=/usr/bin/consul leave
Restart=always
[Install]
WantedBy=multi-user.target
END
printf '[Unit]\\nRequires=consul.service\\n[Service]\\nExecStart=/bin/sleep infinity\\n' >/etc/systemd/system/app.service
systemctl enable --now consul
systemctl start app
"""
STATE = "for unit in consul pharos; do systemctl is-active $unit; systemctl is-enabled $unit; done; systemctl show -p MainPID app"


class Takeover(unittest.TestCase):
    def test_the_units_change_places(self):
        cluster = self.enterContext(Cluster())
        node = self.enterContext(machine.Machine(address=f"{NODE}/24"))
        veth.sh(f"ip address add {OLD}/24 dev switch0; ip address add {NEW}/24 dev switch0")
        servers = [cluster.start("consul-1", OLD, kind=Consul, **SERVER), cluster.start("pharos-1", NEW, **SERVER, gossip_lan={})]
        node.copy(CONSUL, "/usr/bin/consul")
        node.run(INSTALL_CONSUL)
        node.install()
        for server in servers:
            until(lambda: server.get(f"health/node/{server.name}"), "the server is registered", 60)
        self.enterContext(following(["import", *CLUSTERS, "-agent-nodes", "-follow"], cluster.folder, "there"))
        self.enterContext(following(["import", f"-from={NEW}:8500", f"-http-addr={OLD}:8500", "-only=agents", "-follow"],
                                    cluster.folder, "back"))
        until(lambda: node.run("consul services register -name=orders", check=False).returncode == 0, "Consul runs", 60)
        before = node.run(STATE).stdout.split()
        self.assertEqual(before[:4], ["active", "enabled", "inactive", "disabled"])

        with Denials(servers, ["web-1.node.consul", "web.service.consul", "orders.service.consul"]) as denials:
            node.run("pharos takeover " + " ".join(CLUSTERS))
            self.assertEqual(node.run(STATE).stdout.split()[1:], ["disabled", "active", "enabled", before[4]])
            node.run("cmp /etc/consul.d/web.hcl /etc/pharos.d/web.hcl && test -z \"$(find /var/lib/pharos ! -user pharos)\"")
            node.run("systemctl restart app && ! systemctl is-active consul")
            node.run("pharos services register -name=added")
            before[4] = node.run(STATE).stdout.split()[4]
            node.run("pharos takeover -undo " + " ".join(CLUSTERS))
            self.assertEqual(node.run(STATE).stdout.split(), before)
            self.assertIn("added", node.run("curl -s localhost:8500/v1/agent/services").stdout)
        self.assertEqual(denials.found, [])


if __name__ == "__main__":
    namespace.enter()
    support.main()
