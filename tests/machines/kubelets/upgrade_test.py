"""No lookup fails while the previous release is upgraded, scaled and loses a volume.

PHAROS_OLD  its program; without it, the old chart runs the program under test
"""
from tests.machines.kubelets.base import ADDRESSES, ChartTest, add_old_release, main
from tests.support.prober import Prober


class Scenario:
    def test_no_lookup_fails(self):
        release = self.release
        self.step("install the previous release")
        self.install_old_release()
        release.register()
        created, secrets = release.expect_registrations(), release.secrets()
        prober = self.enterContext(Prober(self.cluster.dns_address, ADDRESSES))

        def check(servers):
            release.expect_voters(servers)
            self.assertEqual(release.expect_registrations(), created)
            self.assertEqual(release.secrets(), secrets)
            print(prober.summary(), end="", flush=True)
            self.assertEqual(prober.failures_of(2), [])

        self.step("upgrade")
        self.deploy_servers(3)
        check(3)
        self.step("deploy again")
        containers = release.containers()
        self.deploy_servers(3)
        check(3)
        self.assertEqual(release.containers(), containers)
        for servers in 5, 3, 1, 3:
            self.step(f"scale to {servers}")
            self.deploy_servers(servers)
            check(servers)
        self.step("lose a volume")
        release.lose_volumes(0)
        release.wait_for_rollout()
        check(3)

    def install_old_release(self):
        add_old_release(self.cluster)
        self.release.create_namespace()
        self.deploy("old/charts/pharos", image={"tag": "old"}, server={"antiAffinity": "preferred"})
        self.add_stub_domain()

    def deploy_servers(self, count):
        self.deploy(server={"replicas": count, "antiAffinity": "preferred"})


class HelmOnIPv4(Scenario, ChartTest):
    family, method = 4, "helm"


class WithoutTheSetupJob(ChartTest):
    def test_a_release_gains_and_loses_its_roles(self):
        without_roles = {"rbac": {"create": False}}
        self.release.create_namespace()
        self.deploy(**without_roles)
        self.add_stub_domain()
        self.release.register()
        created, root = self.release.expect_registrations(), self.release.secrets()["pharos-root"]
        for values in without_roles, {}, without_roles:
            self.step(f"upgrade with {values}")
            self.deploy(**values)
            self.assertEqual((self.release.expect_registrations(), self.release.secrets()["pharos-root"]), (created, root))


class HelmOnIPv6(Scenario, ChartTest):
    family, method = 6, "helm"


class TemplateOnIPv4(Scenario, ChartTest):
    family, method = 4, "template"


class TemplateOnIPv6(Scenario, ChartTest):
    family, method = 6, "template"


if __name__ == "__main__":
    main()
