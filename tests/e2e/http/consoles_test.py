"""What third-party consoles for Consul read."""
import os
import platform
import unittest

from tests import support
from tests.support import Agent


class Consoles(unittest.TestCase):
    def test_each_service_has_a_summary(self):
        with Agent() as agent:
            for node, service, checks in [
                    ("n1", {"ID": "w1", "Tags": ["b", "A"], "Meta": {"external-source": "k8s"}},
                     [{"Name": "disk", "Status": "warning"}, {"Name": "http", "ServiceID": "w1", "Status": "critical"}]),
                    ("n1", {"ID": "w2", "Tags": ["b"]}, []),
                    ("n2", {"ID": "w3"}, [{"Name": "http", "ServiceID": "w3", "Status": "passing"}])]:
                body = {"Node": node, "Address": "10.0.0.1", "Service": {"Service": "web", **service}, "Checks": checks}
                self.assertEqual(agent.ask("PUT", "catalog/register", body).status, 200)
            own, web = agent.get("internal/ui/services")
            self.assertEqual((own["Name"], own["InstanceCount"]), ("consul", 1))
            self.assertEqual(web, {"Name": "web", "Datacenter": "dc1", "Tags": ["A", "b"], "Nodes": ["n1", "n1", "n2"],
                                   "ExternalSources": ["k8s"], "InstanceCount": 3, "ChecksPassing": 1, "ChecksWarning": 1,
                                   "ChecksCritical": 1, "GatewayConfig": {}})
            [filtered] = agent.get("internal/ui/services?filter=Node.Node==n2")
            self.assertEqual((filtered["Nodes"], filtered["ChecksCritical"]), (["n2"], 0))

    def test_each_member_of_the_agents_description_is_an_object(self):
        """Consul's Go library decodes it as a map of maps."""
        with Agent() as agent:
            agent.configure(datacenter="other")
            agent.cli("reload")
            described = agent.get("agent/self")
        self.assertIn("restart-needed", [fault["Code"] for fault in described["Faults"].values()])
        self.assertEqual({name for name, member in described.items() if not isinstance(member, dict)}, set())

    def test_the_host_is_described(self):
        with Agent(mode="server") as agent:
            host, disk = agent.get("agent/host"), os.statvfs(agent.folder)
        self.assertEqual(host["Host"]["platform"], platform.freedesktop_os_release()["ID"])
        self.assertEqual(host["Host"]["platformVersion"], platform.freedesktop_os_release().get("VERSION_ID", ""))
        self.assertGreater(host["Host"]["uptime"], 0)
        self.assertLessEqual({"vendorId", "modelName"}, set(host["CPU"][0]))
        self.assertEqual(host["Disk"]["total"], disk.f_blocks * disk.f_frsize)
        self.assertRegex(host["Disk"]["fstype"], r"^\w+")
        self.assertAlmostEqual(host["Disk"]["usedPercent"], 100 * host["Disk"]["used"] / (host["Disk"]["used"] + host["Disk"]["free"]))
        self.assertAlmostEqual(host["Memory"]["usedPercent"], 100 * host["Memory"]["used"] / host["Memory"]["total"])


if __name__ == "__main__":
    support.main()
