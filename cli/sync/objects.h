// The fields of Kubernetes objects that the sync uses, and the parsers of lists and watch events:
// https://kubernetes.io/docs/reference/using-api/api-concepts/
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::agent::k8s {

enum class Kind : uint8_t { kService, kSlice, kNode, kIngress };
inline constexpr size_t kKindCount = 4;

enum class Family : uint8_t { kIpv4, kIpv6 };

inline Family FamilyOf(std::string_view address) {
  return address.find(':') == std::string_view::npos ? Family::kIpv4 : Family::kIpv6;
}

struct Port {
  std::string name;
  int port = 0, node_port = 0;  // 0: absent.
  bool operator==(const Port&) const = default;
};

struct Service {
  std::string uid, type;
  std::vector<std::string> cluster_ips;  // None if it is headless.
  std::vector<Family> families;          // The primary one is first. None: not stated.
  bool is_local = false;                 // Only nodes with an endpoint serve its node ports.
  std::map<std::string, std::string> annotations;  // Only ours, without `consul.hashicorp.com/`.
  std::vector<Port> ports;
  std::vector<std::string> external_ips, balancer_addresses;
  bool operator==(const Service&) const = default;
};

struct Endpoint {
  std::string address, ref_kind, ref_name, node, zone;
  bool is_ready = true;
  bool operator==(const Endpoint&) const = default;
};

struct Slice {
  std::vector<Port> ports;
  std::vector<Endpoint> endpoints;
  bool operator==(const Slice&) const = default;
};

struct Node {
  std::map<Family, std::string> internal_ips, external_ips;  // The first of each family.
  bool is_ready = true;
  bool operator==(const Node&) const = default;
};

struct Ingress {
  // Where the path `/` of a host leads. Without a host, that of the Ingress's own addresses.
  struct Route {
    std::string service, host;  // `service` is a key.
    bool has_tls = false;
    bool operator==(const Route&) const = default;
  };
  std::vector<Route> routes;
  std::vector<std::string> balancer_addresses;
  bool operator==(const Ingress&) const = default;
};

struct Object {
  std::string key;                    // `NAMESPACE.NAME`, or a node's name.
  std::vector<std::string> services;  // Keys of the Services that it is or belongs to.
  std::variant<Service, Slice, Node, Ingress> value;  // In the order of Kind.
  size_t bytes = 0;                                   // An estimate of its memory.

  Kind kind() const { return static_cast<Kind>(value.index()); }
  bool operator==(const Object&) const = default;
};

struct ListPage {
  std::vector<Object> objects;
  std::string version, next;  // `next` is empty on the last page.
};
// DataLoss if the text is not such a list.
absl::StatusOr<ListPage> ParseListPage(Kind kind, std::string_view text);

struct WatchEvent {
  enum class Type : uint8_t { kPut, kDelete, kBookmark };
  Type type = Type::kBookmark;
  std::string version;
  Object object;  // Not of a bookmark.
};

// Splits the body of a watch into events.
class WatchParser {
 public:
  static constexpr size_t kEventBytesMax = size_t{8} << 20;

  explicit WatchParser(Kind kind) : kind_(kind) {}

  // Calls `take` for each event that `bytes` completes, and stops at its first error. OutOfRange if
  // the watched version has expired, Unavailable for another ERROR event, and DataLoss for a
  // malformed or oversized one.
  absl::Status Feed(std::string_view bytes, const std::function<absl::Status(WatchEvent)>& take);

 private:
  Kind kind_;
  std::string line_;
};

}  // namespace pharos::agent::k8s
