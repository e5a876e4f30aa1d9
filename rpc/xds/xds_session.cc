#include "rpc/xds/xds_session.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

absl::Status TooMany(size_t count) {
  return absl::ResourceExhaustedError(absl::StrFormat(
      "%d resources of one type requested; expected at most %d", count, kXdsNamesMax));
}

template <typename Wanted>
void TouchNames(const std::set<std::string>& names, Wanted& wanted) {
  for (const std::string& name : names) {
    if (wanted.versions.contains(name)) wanted.touched.insert(name);
  }
}

template <typename Wanted>
std::set<std::string> NamesOf(const Wanted& wanted) {
  std::set<std::string> names;
  for (const auto& [name, version] : wanted.versions) names.insert(names.end(), name);
  return names;
}

// A name is stored in several sets, here and in the stream that waits for its changes.
template <typename Wanted>
size_t BytesOfNames(const std::array<Wanted, kXdsTypes>& types) {
  size_t bytes = 0;
  for (const Wanted& wanted : types) {
    for (const auto& [name, version] : wanted.versions)
      bytes += 512 + 4 * name.size() + version.size();
  }
  return bytes;
}

// With its type URL, name and version.
size_t BytesInResponse(const std::string& name, const XdsResource* resource) {
  return 256 + name.size() + (resource == nullptr ? 0 : resource->content.value().size());
}

// A first request without names subscribes to all resources of these types. None is offered that
// way, but the client waits to be told so.
bool HasWildcard(XdsType type) { return type == XdsType::kListener || type == XdsType::kCluster; }

constexpr size_t kEndpointsAt = static_cast<size_t>(XdsType::kEndpoints);

}  // namespace

std::optional<XdsType> XdsProblems::TypeOf(const std::string& type_url) {
  const std::optional<XdsType> type = ParseTypeUrl(type_url);
  if (!type) {
    problems_.push_back(absl::StrFormat(
        "Ignoring an xDS request for an unsupported type; expected a Listener, RouteConfiguration, "
        "Cluster or ClusterLoadAssignment (v3): type=\"%s\"",
        Excerpt(type_url.substr(type_url.rfind('/') + 1))));
  }
  return type;
}

void XdsProblems::NoteProblem(const std::string& name, const XdsResource* resource) {
  if (resource == nullptr) {
    problems_.push_back(absl::StrFormat(
        "An xDS client asked for an invalid name; expected a service, such as orders or "
        "orders.service.consul: name=\"%s\"",
        Excerpt(name)));
  } else if (!resource->problem.ok()) {
    problems_.push_back(absl::StrFormat("An xDS client gets no endpoints: name=\"%s\" error=\"%s\"",
                                        Excerpt(name), std::string(resource->problem.message())));
  }
}

// The nonce is not looked at. Requests arrive in order, so the last one always has the names that
// are wanted, and only a new name is answered. Skipping requests with a stale nonce would save a
// response at most, and would silence clients that bring the nonce of an earlier stream.
absl::Status SotwSession::Take(const Request& request, XdsRefusal& refusal) {
  const std::optional<XdsType> type = TypeOf(request.type_url());
  if (!type) return absl::OkStatus();
  Wanted& wanted = wanted_[static_cast<size_t>(*type)];
  if (request.has_error_detail()) {
    refusal = {request.type_url(), request.error_detail().message()};
  }
  if (static_cast<size_t>(request.resource_names_size()) > kXdsNamesMax) {
    return TooMany(static_cast<size_t>(request.resource_names_size()));
  }
  std::map<std::string, std::string> versions;
  bool more = false;
  for (const std::string& name : request.resource_names()) {
    const auto known = wanted.versions.find(name);
    more |= known == wanted.versions.end();
    versions.emplace(name, known == wanted.versions.end() ? "" : known->second);
  }
  const bool is_first = !std::exchange(wanted.is_requested, true);
  wanted.all |= more || (is_first && HasWildcard(*type));
  wanted.versions = std::move(versions);
  return absl::OkStatus();
}

void SotwSession::Touch(const std::set<std::string>& names) {
  TouchNames(names, wanted_[kEndpointsAt]);
}

std::set<std::string> SotwSession::EndpointNames() const { return NamesOf(wanted_[kEndpointsAt]); }

size_t SotwSession::bytes() const { return BytesOfNames(wanted_); }

std::optional<SotwSession::Response> SotwSession::Next(XdsResources& resources,
                                                       const Catalogs& catalogs,
                                                       const XdsRoom& has_room,
                                                       const XdsReady& is_ready) {
  for (size_t at = 0; at < kXdsTypes; ++at) {
    Wanted& wanted = wanted_[at];
    if (!wanted.all && wanted.touched.empty()) continue;
    const bool all = std::exchange(wanted.all, false);
    const std::set<std::string> touched = std::exchange(wanted.touched, {});
    Response response;
    bool changed = false, is_full = false;
    const auto postpone = [&](const std::string& name, std::string& version) {
      is_full = true;
      if (all) version.clear();
      wanted.touched.insert(name);
    };
    for (auto& [name, version] : wanted.versions) {
      // Only of endpoints (and routes) may a response leave out what the client has.
      if (!all && !touched.contains(name)) continue;
      if (is_full) {
        postpone(name, version);
        continue;
      }
      const XdsResource* resource = resources.Get(static_cast<XdsType>(at), name, catalogs);
      if (resource == nullptr) {
        NoteProblem(name, resource);
        continue;  // A client takes what it does not get for nonexistent.
      }
      if (at == kEndpointsAt && !is_ready(name, resource->inputs)) continue;
      if (resource->is_pending(version) || (!all && resource->version == version)) continue;
      if (!has_room(BytesInResponse(name, resource))) {
        postpone(name, version);
        continue;
      }
      NoteProblem(name, resource);
      version = resource->version;
      *response.add_resources() = resource->content;
      changed = true;
    }
    if (is_full && at != kEndpointsAt) {
      wanted.all = true;
      return std::nullopt;
    }
    if (!changed && (!all || at == kEndpointsAt)) continue;
    response.set_type_url(std::string(TypeUrlOf(static_cast<XdsType>(at))));
    response.set_nonce(absl::StrCat(++last_nonce_));
    response.set_version_info(absl::StrCat(catalogs.own().index(), "-", last_nonce_));
    return response;
  }
  return std::nullopt;
}

absl::Status DeltaSession::Take(const Request& request, XdsRefusal& refusal) {
  const std::optional<XdsType> type = TypeOf(request.type_url());
  if (!type) return absl::OkStatus();
  Wanted& wanted = wanted_[static_cast<size_t>(*type)];
  const bool is_first = !std::exchange(wanted.is_requested, true);
  wanted.must_answer |=
      is_first && HasWildcard(*type) && request.resource_names_subscribe().empty();
  if (request.has_error_detail()) {
    refusal = {request.type_url(), request.error_detail().message()};
  }
  for (const std::string& name : request.resource_names_unsubscribe()) {
    wanted.versions.erase(name);
    wanted.touched.erase(name);
    wanted.asked.erase(name);
  }
  for (const std::string& name : request.resource_names_subscribe()) {
    wanted.versions.try_emplace(name);
    wanted.asked.insert(name);
    if (wanted.versions.size() > kXdsNamesMax) return TooMany(wanted.versions.size());
  }
  // What a client that comes back has already need not be sent again.
  for (const auto& [name, version] : request.initial_resource_versions()) {
    const auto known = wanted.versions.find(name);
    if (known == wanted.versions.end()) continue;
    known->second = version;
    wanted.asked.erase(name);
    wanted.touched.insert(name);
  }
  return absl::OkStatus();
}

void DeltaSession::Touch(const std::set<std::string>& names) {
  TouchNames(names, wanted_[kEndpointsAt]);
}

std::set<std::string> DeltaSession::EndpointNames() const { return NamesOf(wanted_[kEndpointsAt]); }

size_t DeltaSession::bytes() const { return BytesOfNames(wanted_); }

std::optional<DeltaSession::Response> DeltaSession::Next(XdsResources& resources,
                                                         const Catalogs& catalogs,
                                                         const XdsRoom& has_room,
                                                         const XdsReady& is_ready) {
  for (size_t at = 0; at < kXdsTypes; ++at) {
    Wanted& wanted = wanted_[at];
    const bool must_answer = std::exchange(wanted.must_answer, false);
    if (wanted.asked.empty() && wanted.touched.empty() && !must_answer) continue;
    const std::set<std::string> asked = std::exchange(wanted.asked, {});
    std::set<std::string> names = std::exchange(wanted.touched, {});
    names.insert(asked.begin(), asked.end());
    Response response;
    bool is_full = false;
    for (const std::string& name : names) {
      const XdsResource* resource =
          is_full ? nullptr : resources.Get(static_cast<XdsType>(at), name, catalogs);
      if (resource != nullptr) {
        if (at == kEndpointsAt && !is_ready(name, resource->inputs)) continue;
        const bool is_known = wanted.versions[name] == resource->version && !asked.contains(name);
        if (resource->is_pending(wanted.versions[name]) || is_known) continue;
      }
      is_full = is_full || !has_room(BytesInResponse(name, resource));
      if (is_full) {
        (asked.contains(name) ? wanted.asked : wanted.touched).insert(name);
        continue;
      }
      if (resource == nullptr) {
        NoteProblem(name, resource);
        response.add_removed_resources(name);
        continue;
      }
      NoteProblem(name, resource);
      wanted.versions[name] = resource->version;
      auto& sent = *response.add_resources();
      sent.set_name(name);
      sent.set_version(resource->version);
      *sent.mutable_resource() = resource->content;
    }
    if (response.resources().empty() && response.removed_resources().empty() && !must_answer) {
      if (is_full) break;
      continue;
    }
    response.set_type_url(std::string(TypeUrlOf(static_cast<XdsType>(at))));
    response.set_nonce(absl::StrCat(++last_nonce_));
    response.set_system_version_info(absl::StrCat(catalogs.own().index()));
    return response;
  }
  return std::nullopt;
}

}  // namespace pharos::rpc
