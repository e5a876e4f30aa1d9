// What one xDS stream says (the xDS protocol, variants "state of the world" and "incremental"):
// requests in, responses out. Nothing of sockets or threads.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "proto/xds/ads.pb.h"
#include "rpc/xds/xds_resources.h"

namespace pharos::rpc {

// Of one type, on one stream.
inline constexpr size_t kXdsNamesMax = 1000;

// Asked before a resource of this size is added to a response. After false it is not asked again,
// and what is left out goes into a later response.
using XdsRoom = std::function<bool(size_t bytes)>;
inline bool AlwaysRoom(size_t) { return true; }

// Told what the endpoints of a name were made from. After false they are left out until the name is
// touched again.
using XdsReady = std::function<bool(const std::string& name, const SteeringInputs& inputs)>;
inline bool AlwaysReady(const std::string&, const SteeringInputs&) { return true; }

// Why a client refused what it was sent; both empty: it did not.
struct XdsRefusal {
  std::string type_url;
  std::string message;
};

// What a client has asked for and cannot have, in words for the log.
class XdsProblems {
 public:
  std::vector<std::string> TakeProblems() { return std::exchange(problems_, {}); }

 protected:
  // nullopt for a type that is not served.
  std::optional<XdsType> TypeOf(const std::string& type_url);
  // `resource` is null for a name that is none.
  void NoteProblem(const std::string& name, const XdsResource* resource);

 private:
  std::vector<std::string> problems_;
};

// State of the world: each request names all resources of its type that are wanted.
class SotwSession : public XdsProblems {
 public:
  using Request = ::envoy::service::discovery::v3::DiscoveryRequest;
  using Response = ::envoy::service::discovery::v3::DiscoveryResponse;

  // ResourceExhausted for too many names. A request for a type that is not served is ignored.
  absl::Status Take(const Request& request, XdsRefusal& refusal);
  // The endpoints of these names may have changed.
  void Touch(const std::set<std::string>& names);
  // What is to be sent next; nullopt when nothing is.
  std::optional<Response> Next(XdsResources& resources, const Catalogs& catalogs,
                               const XdsRoom& has_room = AlwaysRoom,
                               const XdsReady& is_ready = AlwaysReady);
  // The names whose endpoints are wanted.
  std::set<std::string> EndpointNames() const;
  // About how much memory the stream holds for the names that it follows.
  size_t bytes() const;

 private:
  struct Wanted {
    std::map<std::string, std::string>
        versions;                   // By name, as the client was told; empty: nothing.
    std::set<std::string> touched;  // Of these names.
    bool all = false;               // The whole type is to be sent.
    bool is_requested = false;
  };
  std::array<Wanted, kXdsTypes> wanted_;
  uint64_t last_nonce_ = 0;
};

// Incremental: requests say what is wanted besides, and what not any more.
class DeltaSession : public XdsProblems {
 public:
  using Request = ::envoy::service::discovery::v3::DeltaDiscoveryRequest;
  using Response = ::envoy::service::discovery::v3::DeltaDiscoveryResponse;

  absl::Status Take(const Request& request, XdsRefusal& refusal);
  void Touch(const std::set<std::string>& names);
  std::optional<Response> Next(XdsResources& resources, const Catalogs& catalogs,
                               const XdsRoom& has_room = AlwaysRoom,
                               const XdsReady& is_ready = AlwaysReady);
  std::set<std::string> EndpointNames() const;
  size_t bytes() const;

 private:
  struct Wanted {
    std::map<std::string, std::string> versions;
    std::set<std::string> touched;
    std::set<std::string> asked;  // To be answered whatever the client has.
    bool is_requested = false;
    bool must_answer = false;  // Even with nothing.
  };
  std::array<Wanted, kXdsTypes> wanted_;
  uint64_t last_nonce_ = 0;
};

}  // namespace pharos::rpc
