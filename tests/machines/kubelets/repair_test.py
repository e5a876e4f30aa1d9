"""With `helm template | kubectl apply`, deploying again repairs a release, and releases do not disturb each other."""
from tests.machines.kubelets.base import ADDRESSES, WITH_THE_TEST, ChartTest, Release, main, until
from tests.support import Agent, http_client, secured
from tests.support.prober import Prober


class Installed(ChartTest):
    method = "template"

    def install(self):
        self.step("install")
        self.release.create_namespace()
        self.deploy()
        self.add_stub_domain()
        self.release.register()
        self.release.expect_registrations()
        return self.release.secrets()


class Repairs(Installed):
    def expect_repair(self):
        """The agents' tokens work: they register their services by themselves, and a new one too."""
        self.step("deploy again")
        self.deploy()
        self.release.expect_voters(3)
        self.release.register_external()
        self.release.expect_registrations()
        self.release.must("agent", "PUT", "agent/service/register", {"Name": "later", "Address": "192.0.2.4"})
        until(lambda: self.cluster.resolve("later.service.consul", "A") == ["192.0.2.4"], "a new service resolves")

    def test_a_snapshot_of_another_installation_is_restored(self):
        secrets = self.install()
        self.step("restore")
        with Agent({"acl": secured.deny(initial_management=secured.MANAGER)}, mode="server", prefix=WITH_THE_TEST) as other:
            headers = http_client.token_header(secured.MANAGER)
            until(lambda: other.http.ask("PUT", "kv/restored", "yes", headers).status == 200, "the other installation stores a key")
            snapshot = other.http.must("snapshot", headers=headers).body
        reply = self.release.ask(self.release.ready("server")[0], "PUT", "snapshot", snapshot)
        self.assertEqual(reply.status, 200, reply)
        self.expect_repair()
        self.assertEqual(self.release.must("server", "GET", "kv/restored?raw").text, "yes")
        self.assertEqual(self.release.secrets(), secrets)

    def test_all_volumes_are_lost(self):
        secrets = self.install()
        self.step("lose all volumes")
        self.release.must("server", "PUT", "kv/lost", "yes")
        self.release.lose_volumes(0, 1, 2)
        self.expect_repair()
        self.assertEqual(self.release.ask(self.release.ready("server")[0], "GET", "kv/lost").status, 404)
        self.assertEqual(self.release.secrets(), secrets)

    def test_old_volumes_meet_new_secrets(self):
        secrets = self.install()
        self.step("delete the workloads and Secrets")
        self.release.must("server", "PUT", "kv/kept", "yes")
        self.release.kubectl("delete statefulsets,daemonsets,secrets --all --cascade=foreground")
        self.expect_repair()
        self.assertEqual(self.release.must("server", "GET", "kv/kept?raw").text, "yes")
        self.assertNotEqual(self.release.secrets()["pharos-root"]["management-token"], secrets["pharos-root"]["management-token"])


class SeveralReleases(Installed):
    def test_releases_side_by_side(self):
        secrets, containers = self.install(), self.release.containers()
        prober = self.enterContext(Prober(self.cluster.dns_address, ADDRESSES))
        neighbor, namesake = Release(self.cluster, "template", name="second"), Release(self.cluster, "helm", namespace="other")
        namesake.create_namespace()
        for other in neighbor, namesake:
            self.step(f"install {other.name} in {other.namespace}")
            other.deploy(server={"replicas": 1})
            other.register()
            other.expect_registrations(other.service_address("dns"))
        for release, servers in (self.release, 3), (neighbor, 1), (namesake, 1):
            release.expect_voters(servers)
            self.assertCountEqual([each["Addr"] for each in release.must("server", "GET", "agent/members").json],
                                  release.ready("server") + release.ready("agent"))
        for other in neighbor, namesake:
            reply = other.ask(other.ready("server")[0], "PUT", "kv/foreign", "yes", secrets["pharos-root"]["management-token"])
            self.assertEqual(reply.status, 403)
        self.step("remove them")
        self.shell.run("helm template second charts/pharos -n pharos | kubectl delete --ignore-not-found -f -\n"
                       "helm uninstall pharos -n other --wait")
        until(lambda: not neighbor.pods("agent") + namesake.pods("agent"), "their agents are gone")
        self.deploy()
        self.release.expect_registrations()
        self.assertEqual((self.release.secrets(), self.release.containers()), (secrets, containers))
        self.assertEqual(prober.failures_of(2), [])


if __name__ == "__main__":
    main()
