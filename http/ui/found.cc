// /v1/ui/find

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "base/sockets/ip_address.h"
#include "http/ui/row_parts.h"
#include "registry/records/records.h"

namespace pharos::http {
namespace {

// The best of one kind: who is called so, whose names begin so, who has it within.
template <typename Item>
class Best {
 public:
  Best(std::string text, size_t limit) : text_(std::move(text)), limit_(limit) {}

  // `exact`: it is what was asked for, whatever its name.
  void Offer(std::string_view name, const Item& item, bool exact = false) {
    if (!exact && !Holds(name, text_)) return;
    ++total_;
    const bool begins = registry::CompareIgnoringCase(name.substr(0, text_.size()), text_) == 0;
    uint64_t rank = begins ? 1 : 2;
    if (exact || name.size() == text_.size()) rank = 0;
    const SortKey key{rank, name, {}};
    if (found_.size() == limit_ && !(key < found_.back().first)) return;
    const auto place = std::upper_bound(
        found_.begin(), found_.end(), key,
        [](const SortKey& a, const std::pair<SortKey, Item>& b) { return a < b.first; });
    found_.insert(place, {key, item});
    if (found_.size() > limit_) found_.pop_back();
  }
  const std::vector<std::pair<SortKey, Item>>& found() const { return found_; }
  size_t total() const { return total_; }

 private:
  std::string text_;
  size_t limit_;
  size_t total_ = 0;
  std::vector<std::pair<SortKey, Item>> found_;
};

// An IP address or host name, with or without a port.
class WantedAddress {
 public:
  explicit WantedAddress(std::string_view text) : host_(text), ip_(IpAddress::Parse(text)) {
    const size_t colon = text.rfind(':');
    if (!ip_ && colon != std::string_view::npos &&
        absl::SimpleAtoi(std::string(text.substr(colon + 1)), &port_)) {
      host_ = text.substr(0, colon);
    }
    if (host_.starts_with('[') && host_.ends_with(']')) host_ = host_.substr(1, host_.size() - 2);
    ip_ = IpAddress::Parse(host_);
  }

  bool Fits(const registry::Node& node) const {
    return Is(node.address) ||
           std::ranges::any_of(node.tagged_addresses.get(),
                               [this](const auto& tagged) { return Is(tagged.second); });
  }
  // One without an address of its own has its node's, which finds it only with the port.
  bool Fits(const registry::Instance& instance) const {
    const registry::Service& service = *instance.service;
    if (port_ != 0 && port_ != service.port) return false;
    if (service.address.empty()) return port_ != 0 && Fits(*instance.node);
    return Is(service.address);
  }

 private:
  // An IPv6 address has many spellings.
  bool Is(std::string_view address) const {
    if (ip_ && !ip_->is_v4()) return IpAddress::Parse(address) == ip_;
    return !address.empty() && registry::CompareIgnoringCase(address, host_) == 0;
  }

  std::string_view host_;
  std::optional<IpAddress> ip_;
  uint32_t port_ = 0;
};

}  // namespace

void WriteFound(const RowSource& source, const std::string& text, size_t limit, JsonWriter& json) {
  const std::string wanted = registry::LowerCase(text);
  Best<SeenService> services(wanted, limit);
  Best<const registry::Instance*> instances(wanted, limit);
  Best<const registry::Node*> nodes(wanted, limit);
  if (!wanted.empty()) {
    const WantedAddress address(wanted);
    source.ForEachService([&](const SeenService& service) {
      const std::string_view name = service.entry().name;
      services.Offer(name, service);
      service.ForEach([&](const registry::Instance& instance) {
        const std::string_view id = instance.service->id;
        // Most have the name of their service: that is found already.
        const bool has_address = address.Fits(instance);
        if (has_address || registry::CompareIgnoringCase(id, name) != 0) {
          instances.Offer(id, &instance, has_address);
        }
      });
    });
    source.ForEachNode([&](const SeenNode& node) {
      nodes.Offer(node.node().name, &node.node(), address.Fits(node.node()));
    });
  }
  json.BeginObject();
  json.UintField("Total", services.total() + nodes.total() + instances.total());
  json.BeginArray("Services");
  for (const auto& [key, service] : services.found()) {
    json.BeginObject();
    json.Field("Name", service.name());
    const InDns served(source.config, service, source.questions);
    ServedFields(served.count(), served.is_api_only(), json);
    json.UintField("Registered", service.registered());
    json.EndObject();
  }
  json.EndArray();
  json.BeginArray("Nodes");
  for (const auto& [key, node] : nodes.found()) {
    json.BeginObject();
    json.Field("Name", node->name);
    json.Field("Address", node->address);
    json.EndObject();
  }
  json.EndArray();
  json.BeginArray("Instances");
  for (const auto& [key, instance] : instances.found()) {
    json.BeginObject();
    json.Field("ID", instance->service->id);
    json.Field("Service", instance->service->name);
    json.Field("Node", instance->node->name);
    json.Field("State", NameOf(StateOf(source.snapshot, *instance)));
    json.EndObject();
  }
  json.EndArray();
  json.EndObject();
}

}  // namespace pharos::http
