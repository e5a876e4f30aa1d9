// /v1/ui/find

#include <algorithm>
#include <utility>

#include "http/ui/row_parts.h"
#include "registry/records.h"

namespace pharos::http {
namespace {

// The best of one kind: who is called so, whose names begin so, who has it within.
template <typename Item>
class Best {
 public:
  Best(std::string text, size_t limit) : text_(std::move(text)), limit_(limit) {}

  void Offer(std::string_view name, const Item& item) {
    if (!Holds(name, text_)) return;
    const bool begins = registry::CompareIgnoringCase(name.substr(0, text_.size()), text_) == 0;
    const uint64_t rank = !begins ? 2 : name.size() == text_.size() ? 0 : 1;
    const SortKey key{rank, name, {}};
    if (found_.size() == limit_ && !(key < found_.back().first)) return;
    const auto place = std::upper_bound(
        found_.begin(), found_.end(), key,
        [](const SortKey& a, const std::pair<SortKey, Item>& b) { return a < b.first; });
    found_.insert(place, {key, item});
    if (found_.size() > limit_) found_.pop_back();
  }
  const std::vector<std::pair<SortKey, Item>>& found() const { return found_; }

 private:
  std::string text_;
  size_t limit_;
  std::vector<std::pair<SortKey, Item>> found_;
};

}  // namespace

void WriteFound(const RowSource& source, const std::string& text, size_t limit, JsonWriter& json) {
  const std::string wanted = registry::LowerCase(text);
  Best<SeenService> services(wanted, limit);
  Best<const registry::Instance*> instances(wanted, limit);
  Best<const registry::Node*> nodes(wanted, limit);
  if (!wanted.empty()) {
    source.ForEachService([&](const SeenService& service) {
      const std::string_view name = service.entry().name;
      services.Offer(name, service);
      service.ForEach([&](const registry::Instance& instance) {
        const std::string_view id = instance.service->id;
        // Most have the name of their service: that is found already.
        if (id.size() != name.size()) instances.Offer(id, &instance);
      });
    });
    source.ForEachNode([&](const SeenNode& node) { nodes.Offer(node.node().name, &node.node()); });
  }
  json.BeginObject();
  json.Key("Services");
  json.BeginArray();
  for (const auto& [key, service] : services.found()) {
    json.BeginObject();
    json.Field("Name", service.name());
    json.UintField("InDns", InDns(source.config, service, source.questions).count());
    json.UintField("Registered", service.registered());
    json.EndObject();
  }
  json.EndArray();
  json.Key("Nodes");
  json.BeginArray();
  for (const auto& [key, node] : nodes.found()) {
    json.BeginObject();
    json.Field("Name", node->name);
    json.Field("Address", node->address);
    json.EndObject();
  }
  json.EndArray();
  json.Key("Instances");
  json.BeginArray();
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
