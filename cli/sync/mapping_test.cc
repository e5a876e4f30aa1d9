#include "cli/sync/mapping.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/text/text.h"
#include "cli/sync/difference.h"
#include "cli/sync/json_fields.h"

namespace pharos::agent::k8s {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

// The Service shop/orders, with the ports http (80, node port 30080) and grpc (90, 30090).
class Mapping : public ::testing::Test {
 protected:
  Mapping() {
    for (const Kind kind : {Kind::kService, Kind::kSlice, Kind::kNode, Kind::kIngress}) {
      EXPECT_TRUE(store_.Replace(kind, {}).ok());
    }
    PutService();
  }

  // `patch` is merged into `object`.
  void Put(Kind kind, const std::string& name, const char* object, const std::string& patch) {
    Json list = Json::parse(R"({"metadata": {"resourceVersion": "1"}})");
    Json& item = list["items"][0] = Json::parse(object);
    item["metadata"]["name"] = name;
    item["metadata"]["namespace"] = "shop";
    item.merge_patch(Json::parse(patch));
    absl::StatusOr<ListPage> page = ParseListPage(kind, list.dump());
    ASSERT_TRUE(page.ok()) << page.status();
    ASSERT_TRUE(store_.Put(page->objects[0]).ok());
  }

  void PutService(const std::string& patch = "{}") {
    Put(Kind::kService, "orders", R"({"spec": {"type": "ClusterIP", "clusterIP": "10.96.0.9",
        "ports": [{"name": "http", "port": 80, "nodePort": 30080},
                  {"name": "grpc", "port": 90, "nodePort": 30090}]}})",
        patch);
  }

  void Annotate(const std::map<std::string, std::string>& annotations, const char* patch = "{}") {
    Json all = Json::parse(patch);
    for (const auto& [name, value] : annotations) {
      all["metadata"]["annotations"]["consul.hashicorp.com/" + name] = value;
    }
    PutService(all.dump());
  }

  void PutSlice(const std::string& name = "a", const std::string& patch = "{}") {
    Put(Kind::kSlice, name, R"({"metadata": {"labels": {"kubernetes.io/service-name": "orders"}},
        "ports": [{"name": "grpc", "port": 9090}, {"name": "http", "port": 8080}],
        "endpoints": [{"addresses": ["10.0.0.1"], "nodeName": "n1", "zone": "z1",
                       "targetRef": {"kind": "Pod", "name": "p1"}}]})",
        patch);
  }

  void PutNode(const std::string& name, const std::vector<std::string>& internal_ips,
               const char* patch = "{}") {
    Json node;
    for (const std::string& address : internal_ips) {
      node["status"]["addresses"].push_back({{"type", "InternalIP"}, {"address", address}});
    }
    Put(Kind::kNode, name, node.dump().c_str(), patch);
  }

  // The ID that 0.3.0 gave to an instance.
  static std::string OldId(const std::string& identity) {
    return absl::StrFormat("shop.orders.%016x", StableHash("orders-shop " + identity));
  }

  Registration Map(const std::string& key = "shop.orders") {
    return MapService(store_, key, options_).value();
  }

  // `ADDRESS:PORT`, and the status of the check if there is one.
  std::vector<std::string> Instances() {
    std::vector<std::string> all;
    for (const auto& [id, instance] : Map().instances) {
      EXPECT_EQ(ServiceKeyOf(id), "shop.orders");
      all.push_back(absl::StrCat(instance.address, ":", instance.port));
      if (instance.readiness == Readiness::kPassing) all.back() += " passing";
      if (instance.readiness == Readiness::kCritical) all.back() += " critical";
    }
    return all;
  }

  ObjectStore store_;
  MappingOptions options_;
};

TEST_F(Mapping, RegistersPodsWithTheSlicesPortsAndMetadata) {
  PutSlice();
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:8080 passing"));
  const Registration wanted = Map();
  const Change change = Difference(wanted, {}).at(0);
  Json service = Json::parse(OperationsFor(change, wanted, "n").at(0))["Service"]["Service"];
  service.erase("ID");
  EXPECT_EQ(service, Json::parse(R"({
      "Service": "orders-shop", "Address": "10.0.0.1", "Port": 8080, "Tags": ["k8s"],
      "Ports": [{"Name": "http", "Port": 8080, "Default": true},
                {"Name": "grpc", "Port": 9090, "Default": false}],
      "Weights": {"Passing": 1, "Warning": 1},
      "Meta": {"external-source": "kubernetes", "external-k8s-ns": "shop", "port-http": "80",
               "port-grpc": "90", "external-k8s-ref-kind": "Pod", "external-k8s-ref-name": "p1",
               "external-k8s-node-name": "n1", "external-k8s-topology-zone": "z1"}})"));
}

TEST_F(Mapping, FollowsTheReadyCondition) {
  PutSlice("a", R"({"endpoints": [
      {"addresses": ["10.0.0.1"], "conditions": {}},
      {"addresses": ["10.0.0.2"], "conditions": {"ready": false}},
      {"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": true, "terminating": true}},
      {"addresses": ["10.0.0.4"], "conditions": {"ready": true, "serving": false}}]})");
  EXPECT_THAT(Instances(), UnorderedElementsAre("10.0.0.1:8080 passing", "10.0.0.2:8080 critical",
                                                "10.0.0.3:8080 critical", "10.0.0.4:8080 passing"));
}

TEST_F(Mapping, UnitesSlicesWithDifferentPortsAndRemovesDuplicates) {
  PutSlice("a", R"({"endpoints": [{"addresses": ["10.0.0.1"], "conditions": {"ready": false}}]})");
  PutSlice("b");
  PutSlice("c", R"({"endpoints": [{"addresses": ["10.0.0.2"]}],
                    "ports": [{"name": "http", "port": 8081}]})");
  PutSlice("d", R"({"endpoints": [{"addresses": ["10.0.0.3"]}], "ports": [{"name": "http"}]})");
  Put(Kind::kSlice, "e", R"({"endpoints": null, "ports": null})",
      R"({"metadata": {"labels": {"kubernetes.io/service-name": "orders"}}})");
  EXPECT_THAT(Instances(), UnorderedElementsAre("10.0.0.1:8080 passing", "10.0.0.2:8081 passing",
                                                "10.0.0.3:0 passing"));
  store_.Erase(Kind::kSlice, "shop.c");
  EXPECT_THAT(Instances(), UnorderedElementsAre("10.0.0.1:8080 passing", "10.0.0.3:0 passing"));
}

TEST_F(Mapping, RegistersEachPortOfAnAddressAndKeepsUnambiguousIds) {
  PutSlice();
  PutSlice("b", R"({"endpoints": [{"addresses": ["10.0.0.2"]}]})");
  EXPECT_TRUE(Map().instances.contains(OldId("10.0.0.1")));
  PutSlice("c", R"({"ports": [{"name": "http", "port": 8081}],
                    "endpoints": [{"addresses": ["10.0.0.1"], "conditions": {"ready": false}}]})");
  EXPECT_THAT(Instances(), UnorderedElementsAre("10.0.0.1:8080 passing", "10.0.0.1:8081 critical",
                                                "10.0.0.2:8080 passing"));
  EXPECT_TRUE(Map().instances.contains(OldId("10.0.0.2")));
}

TEST_F(Mapping, NeverSubstitutesAnotherPort) {
  PutNode("n1", {"192.0.2.1"});
  for (const char* ports : {R"({"ports": [{"name": "grpc", "port": 9090}]})", R"({"ports": []})"}) {
    PutSlice("a", ports);
    for (const char* type : {R"({"spec": {"type": "NodePort"}})", "{}"}) {
      PutService(type);
      EXPECT_THAT(Instances(), IsEmpty()) << ports << type;
      EXPECT_THAT(Map().warning, HasSubstr("lack its port \"http\""));
    }
    Annotate({{"service-address", "cluster-ip"}});
    EXPECT_THAT(Instances(), ElementsAre("10.96.0.9:80 critical"));
  }
  PutService(R"({"spec": {"clusterIP": "None", "ports": null}})");
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:0 passing"));
  PutService();
  PutSlice("a", R"({"ports": [{"name": "http"}, {"name": "grpc", "port": 9090}]})");
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:0 passing"));
}

TEST_F(Mapping, UnitesThePortsOfAnEndpointInSeveralSlices) {
  PutSlice("a", R"({"ports": [{"name": "grpc", "port": 9090}]})");
  PutSlice("b", R"({"ports": [{"name": "http", "port": 8080}]})");
  ASSERT_THAT(Instances(), ElementsAre("10.0.0.1:8080 passing"));
  EXPECT_THAT(Map().instances.begin()->second.named_ports,
              ElementsAre(Port{"http", 8080}, Port{"grpc", 9090}));
  EXPECT_EQ(Map().warning, "");
}

TEST_F(Mapping, AcceptsASliceBeforeItsServiceAndFollowsItsLabel) {
  store_.Erase(Kind::kService, "shop.orders");
  PutSlice();
  EXPECT_THAT(Instances(), IsEmpty());
  PutService();
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:8080 passing"));
  store_.TakeChanged();
  PutSlice();
  EXPECT_FALSE(store_.has_changed());
  PutSlice("a", R"({"metadata": {"labels": {"kubernetes.io/service-name": "other"}}})");
  EXPECT_THAT(store_.TakeChanged(), ElementsAre("shop.orders", "shop.other"));
  EXPECT_THAT(Instances(), IsEmpty());
}

TEST_F(Mapping, PutsNodePortsAtTheNodesFirstAddress) {
  PutService(R"({"spec": {"type": "NodePort"}})");
  PutSlice();
  PutSlice("b", R"({"endpoints": [
      {"addresses": ["10.0.0.2"], "nodeName": "n2", "conditions": {"ready": false}},
      {"addresses": ["fd00::1"], "nodeName": "n1", "targetRef": {"name": "p1"}}]})");
  store_.TakeChanged();
  Put(Kind::kNode, "n1", R"({"status": {"addresses": [{"type": "InternalIP", "address": "i1"},
      {"type": "InternalIP", "address": "pod"}, {"type": "ExternalIP", "address": "e1"}]}})",
      "{}");
  Put(Kind::kNode, "n2", R"({"status": {"addresses": [{"type": "InternalIP", "address": "i2"}]}})",
      "{}");
  EXPECT_THAT(store_.TakeChanged(), ElementsAre("shop.orders"));
  EXPECT_THAT(Instances(), UnorderedElementsAre("e1:30080 passing", "i2:30080 critical"));
  EXPECT_THAT(Map().instances.begin()->second.named_ports,
              ElementsAre(Port{"http", 30080}, Port{"grpc", 30090}));
  options_.node_address = NodeAddress::kInternalOnly;
  EXPECT_THAT(Instances(), UnorderedElementsAre("i1:30080 passing", "i2:30080 critical"));
  options_.node_address = NodeAddress::kExternalOnly;
  EXPECT_THAT(Instances(), ElementsAre("e1:30080 passing"));
}

TEST_F(Mapping, PutsNodePortsAtAddressesOfTheServicesFamilies) {
  Put(Kind::kNode, "n1",
      R"({"status": {"addresses": [{"type": "ExternalIP", "address": "2001:db8::1"},
      {"type": "InternalIP", "address": "fd00::9"}, {"type": "InternalIP", "address": "192.0.2.1"}]}})",
      "{}");
  PutSlice();
  PutSlice("b", R"({"endpoints": [
      {"addresses": ["fd00::1"], "nodeName": "n1", "targetRef": {"name": "p1"}}]})");
  PutService(R"({"spec": {"type": "NodePort", "ipFamilies": ["IPv4"]}})");
  EXPECT_THAT(Instances(), ElementsAre("192.0.2.1:30080 passing"));
  PutService(R"({"spec": {"type": "NodePort", "ipFamilies": ["IPv6"]}})");
  EXPECT_THAT(Instances(), ElementsAre("2001:db8::1:30080 passing"));
  PutService(R"({"spec": {"type": "NodePort", "ipFamilies": ["IPv4", "IPv6"]}})");
  EXPECT_THAT(Instances(),
              UnorderedElementsAre("192.0.2.1:30080 passing", "2001:db8::1:30080 passing"));
  EXPECT_EQ(Map().instances.at(OldId("p1")).address, "192.0.2.1");
  options_.node_address = NodeAddress::kExternalOnly;
  EXPECT_THAT(Instances(), ElementsAre("2001:db8::1:30080 passing"));
  EXPECT_THAT(Map().warning, HasSubstr("no address"));
}

TEST_F(Mapping, PutsNodePortsOfEndpointsWithoutANodeAtEveryNode) {
  PutNode("n1", {"fd00::9", "192.0.2.1"});
  PutNode("n2", {"192.0.2.2"},
          R"({"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}})");
  PutService(R"({"spec": {"type": "NodePort", "ipFamilies": ["IPv4"]}})");
  PutSlice("a", R"({"endpoints": [{"addresses": ["10.0.0.1"]},
                                  {"addresses": ["10.0.0.2"], "conditions": {"ready": false}}]})");
  EXPECT_THAT(Instances(),
              UnorderedElementsAre("192.0.2.1:30080 passing", "192.0.2.2:30080 critical"));
  PutSlice("a", R"({"endpoints": [{"addresses": ["10.0.0.2"], "conditions": {"ready": false}}]})");
  EXPECT_THAT(Instances(),
              UnorderedElementsAre("192.0.2.1:30080 critical", "192.0.2.2:30080 critical"));
  PutService(R"({"spec": {"type": "NodePort", "externalTrafficPolicy": "Local"}})");
  EXPECT_THAT(Instances(), IsEmpty());
}

TEST_F(Mapping, KnowsEachNamespaceApart) {
  PutSlice();
  store_.Invalidate();
  store_.TakeChanged();
  for (const Kind kind : {Kind::kService, Kind::kSlice}) {
    ASSERT_TRUE(store_.Replace(kind, {}, "sho").ok());
  }
  EXPECT_NE(store_.FindService("shop.orders"), nullptr);
  EXPECT_FALSE(store_.has_changed());
  EXPECT_TRUE(MapService(store_, "sho.absent", options_).ok());
  EXPECT_FALSE(MapService(store_, "shop.orders", options_).ok());
  options_.allowed = {"sho"};
  EXPECT_THAT(Instances(), IsEmpty());
  store_.Invalidate(Kind::kSlice, "sho");
  EXPECT_FALSE(MapService(store_, "sho.absent", options_).ok());
  ASSERT_TRUE(store_.Replace(Kind::kIngress, {}, "shop").ok());
  EXPECT_THAT(store_.TakeChanged(), ElementsAre("shop.orders"));
}

TEST_F(Mapping, IsUnknownUntilTheListsThatItNeedsAreComplete) {
  store_.Invalidate();
  for (const Kind kind : {Kind::kService, Kind::kSlice}) {
    EXPECT_FALSE(MapService(store_, "shop.absent", options_).ok());
    ASSERT_TRUE(store_.Replace(kind, {}).ok());
  }
  PutService();
  EXPECT_TRUE(MapService(store_, "shop.orders", options_).ok());
  PutService(R"({"spec": {"type": "NodePort"}})");
  EXPECT_FALSE(MapService(store_, "shop.orders", options_).ok());
}

TEST_F(Mapping, UsesExternalAndLoadBalancerAddresses) {
  PutSlice();
  Annotate({{"service-weight", "7"}}, R"({"spec": {"type": "LoadBalancer"}, "status":
      {"loadBalancer": {"ingress": [{"ip": "192.0.2.1", "hostname": "x"}, {"hostname": "lb"}]}}})");
  EXPECT_THAT(Instances(), UnorderedElementsAre("192.0.2.1:80", "lb:80"));
  EXPECT_EQ(Map().weight, 7);
  options_.syncs_balancer_endpoints = true;
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:8080 passing"));
  EXPECT_EQ(Map().weight, 1);
  PutService(R"({"spec": {"type": "NodePort", "externalIPs": ["192.0.2.2"]}})");
  EXPECT_THAT(Instances(), ElementsAre("192.0.2.2:80"));
  PutService(R"({"spec": {"type": "ExternalName", "externalIPs": ["192.0.2.2"]}})");
  EXPECT_THAT(Instances(), IsEmpty());
}

TEST_F(Mapping, OffersTheClusterIpAndIngresses) {
  Annotate({{"service-address", "cluster-ip"}});
  EXPECT_THAT(Instances(), ElementsAre("10.96.0.9:80 critical"));
  PutSlice();
  EXPECT_THAT(Instances(), ElementsAre("10.96.0.9:80 passing"));
  Annotate({{"service-address", "cluster-ip"}},
           R"({"spec": {"clusterIPs": ["10.96.0.9", "fd00::9"]}})");
  EXPECT_THAT(Instances(), UnorderedElementsAre("10.96.0.9:80 passing", "fd00::9:80 passing"));
  PutService();
  Put(Kind::kIngress, "front", R"({"spec": {"tls": [{"hosts": ["shop.test"]}], "rules": [
      {"host": "shop.test", "http": {"paths": [{"path": "/", "backend": {"service": {"name": "orders"}}}]}},
      {"host": "other.test", "http": {"paths": [{"path": "/x", "backend": {"service": {"name": "orders"}}}]}}]}})",
      R"({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.3"}]}}})");
  options_.uses_ingress = true;
  EXPECT_THAT(Instances(), ElementsAre("shop.test:443 passing"));
  options_.uses_ingress_balancer = true;
  EXPECT_THAT(Instances(), ElementsAre("192.0.2.3:443 passing"));
}

TEST_F(Mapping, FindsTheRootPathAndTlsOfAnIngress) {
  const auto rule = [](const char* host, const char* path, const char* service = "orders") {
    return absl::StrFormat(R"("rules": [{"host": "%s", "http": {"paths": [
        {"path": "%s", "backend": {"service": {"name": "%s"}}}]}}])",
                           host, path, service);
  };
  const std::string wildcard = R"(, "tls": [{"hosts": ["*.shop.test"]}])";
  const std::string fallback = R"("defaultBackend": {"service": {"name": "orders"}})";
  const std::pair<std::string, std::string> kRows[] = {
      {rule("a.shop.test", "/") + wildcard, "a.shop.test:443"},
      {rule("a.b.shop.test", "/") + wildcard, "a.b.shop.test:80"},
      {rule("shop.test", "/") + wildcard, "shop.test:80"},
      {rule("*.shop.test", "/") + wildcard, "192.0.2.3:443"},
      {rule("shop.test", "/") + R"(, "tls": [{"secretName": "any"}])", "shop.test:443"},
      {rule("shop.test", "/*"), "shop.test:80"},
      {rule("shop.test", "/x/*"), "10.0.0.1:8080"},
      {fallback, "192.0.2.3:80"},
      {fallback + "," + rule("shop.test", "/x", "other"), "shop.test:80"},
      {fallback + "," + rule("shop.test", "/", "other"), "192.0.2.3:80"},
      {fallback + "," + rule("", "/", "other"), "10.0.0.1:8080"},
  };
  options_.uses_ingress = true;
  PutSlice();
  for (const auto& [spec, want] : kRows) {
    Put(Kind::kIngress, "front",
        R"({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.3"}]}}})",
        R"({"spec": {)" + spec + "}}");
    EXPECT_THAT(Instances(), ElementsAre(want + " passing")) << spec;
  }
}

TEST_F(Mapping, NeverTakesTheServersName) {
  PutSlice();
  Annotate({{"service-name", "pharos-server"}});
  EXPECT_FALSE(Instances().empty());
  for (const char* name : {"consul", "Consul", " consul "}) {
    Annotate({{"service-name", name}});
    EXPECT_THAT(Instances(), IsEmpty()) << name;
    EXPECT_THAT(Map().refusal, HasSubstr("belongs to the servers"));
  }
  Put(Kind::kService, "sul", R"({"spec": {"externalIPs": ["192.0.2.2"]}})", "{}");
  options_.prefix = "con";
  EXPECT_EQ(Map("shop.sul").instances.size(), 1U);
  options_.adds_namespace = false;
  EXPECT_THAT(Map("shop.sul").instances, IsEmpty());
}

TEST_F(Mapping, ReadsAnnotations) {
  PutSlice();
  options_.prefix = "eu-";
  EXPECT_EQ(Map().name, "eu-orders-shop");
  options_.adds_namespace = false;
  EXPECT_EQ(Map().name, "eu-orders");
  Annotate({{"service-name", "web"},
            {"service-tags", R"(a, b\,c,,)"},
            {"service-meta-team", "x"},
            {"service-port", "grpc"}});
  EXPECT_EQ(Map().name, "web");
  EXPECT_THAT(Map().tags, ElementsAre("k8s", "a", "b,c"));
  EXPECT_EQ(Map().meta.at("team"), "x");
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:9090 passing"));
  Annotate({{"service-port", "1234"}});
  EXPECT_THAT(Instances(), ElementsAre("10.0.0.1:1234 passing"));
}

TEST_F(Mapping, IgnoresBadAnnotationsWithAWarning) {
  PutSlice();
  const std::map<std::string, std::string> bad = {{"service-sync", "maybe"},
                                                  {"service-port", "70000"},
                                                  {"service-address", "other"},
                                                  {"service-tags", std::string(40'000, 'x')},
                                                  {"service-meta-a", std::string(513, 'x')},
                                                  {"service-meta-external-source", "other"}};
  const Registration plain = Map();
  for (const auto& [name, value] : bad) {
    Annotate({{name, value}});
    EXPECT_THAT(Map().warning, HasSubstr(name));
    EXPECT_EQ(Difference(Map(), {}).at(0).after, Difference(plain, {}).at(0).after) << name;
  }
}

TEST_F(Mapping, NamespaceListsOverrideTheAnnotationWhichOverridesTheDefault) {
  PutSlice();
  Annotate({{"service-sync", "false"}});
  EXPECT_THAT(Instances(), IsEmpty());
  options_.syncs_by_default = false;
  PutService();
  EXPECT_THAT(Instances(), IsEmpty());
  Annotate({{"service-sync", "true"}});
  EXPECT_EQ(Instances().size(), 1U);
  options_.allowed = {"other"};
  EXPECT_THAT(Instances(), IsEmpty());
  options_.allowed = options_.denied = {"shop"};
  EXPECT_THAT(Instances(), IsEmpty());
  options_ = {};
  options_.syncs_cluster_ip_services = false;
  EXPECT_THAT(Instances(), IsEmpty());
}

TEST_F(Mapping, WritesOnlyWhatDiffersFromTheCatalog) {
  PutSlice();
  const std::vector<std::string> first = OperationsFor(Difference(Map(), {}).at(0), Map(), "n");
  Json services, checks;
  services["Services"][0] = Json::parse(first.at(0))["Service"]["Service"];
  services["Services"][1] = Json::parse(R"({"ID": "shop.orders.foreign", "Tags": ["k8s"]})");
  checks[0] = Json::parse(first.at(1))["Check"]["Check"];
  const NodeContents contents = ParseNodeContents(services.dump(), checks.dump()).value();
  EXPECT_TRUE(contents.has_foreign);
  const Records& records = contents.services.at("shop.orders");
  const auto operations = [&] {
    std::vector<std::string> all;
    for (const Change& change : Difference(Map(), records)) {
      for (const std::string& text : OperationsFor(change, Map(), "n")) {
        const Json operation = Json::parse(text);
        all.push_back(Text(operation.front(), "Verb") + " " + operation.begin().key());
      }
    }
    return all;
  };
  EXPECT_THAT(operations(), IsEmpty());
  Annotate({{"service-tags", "new"}});
  EXPECT_THAT(operations(), ElementsAre("set Service"));
  PutService();
  PutSlice("a", R"({"endpoints": [{"addresses": ["10.0.0.1"], "nodeName": "n1", "zone": "z1",
      "targetRef": {"kind": "Pod", "name": "p1"}, "conditions": {"ready": false}}]})");
  EXPECT_THAT(operations(), ElementsAre("set Check"));
  PutService(R"({"spec": {"externalIPs": ["10.0.0.1"]}})");
  EXPECT_THAT(operations(), ElementsAre("set Service", "delete Check"));
  store_.Erase(Kind::kService, "shop.orders");
  EXPECT_THAT(operations(), ElementsAre("delete Service"));
}

TEST(ObjectStore, RefusesObjectsBeyondItsLimitAndKeepsTheOthers) {
  const auto node = [](const char* name) { return Object{name, {}, Node(), 60}; };
  ObjectStore store(100);
  ASSERT_TRUE(store.Put(node("a")).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(store.Put(node("b"))));
  EXPECT_TRUE(absl::IsResourceExhausted(store.Replace(Kind::kNode, {node("b"), node("c")})));
  EXPECT_NE(store.FindNode("a"), nullptr);
  ASSERT_TRUE(store.Replace(Kind::kNode, {node("b")}).ok());
  EXPECT_EQ(store.FindNode("a"), nullptr);
  EXPECT_EQ(store.bytes(), 60U);
}

}  // namespace
}  // namespace pharos::agent::k8s
