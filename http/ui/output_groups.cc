#include "http/ui/output_groups.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/ascii.h"
#include "http/ui/row_parts.h"
#include "registry/records/check_output.h"

namespace pharos::http {
namespace {

constexpr std::string_view kAny = "…";
constexpr size_t kGroupsMax = 20;
constexpr size_t kSharedMax = 4;
// Of a group, who shares something; and of all others, who may have it as well.
constexpr double kInside = 0.9, kOutside = 0.1;

// `zone` and `c`; for a tag, `tag` and the tag.
using Trait = std::pair<std::string, std::string>;

std::set<Trait> TraitsOf(const registry::Instance& instance) {
  std::set<Trait> traits;
  for (const auto& pair : instance.node->meta) traits.insert(pair);
  for (const auto& pair : instance.service->meta) traits.insert(pair);
  for (const std::string& tag : instance.service->tags) traits.emplace("tag", tag);
  return traits;
}

struct Group {
  std::vector<std::string> pieces;
  std::vector<const registry::Instance*> instances;
};

struct SharedTrait {
  Trait trait;
  size_t count = 0;
};

// What nearly all of the group have, and hardly anybody else of the service.
std::vector<SharedTrait> FindShared(const Group& group, const SeenService& service) {
  std::map<Trait, size_t> inside;
  for (const registry::Instance* instance : group.instances) {
    for (const Trait& trait : TraitsOf(*instance)) ++inside[trait];
  }
  const auto size = static_cast<double>(group.instances.size());
  const auto others = static_cast<double>(service.registered()) - size;
  std::erase_if(inside, [size](const auto& entry) {
    return static_cast<double>(entry.second) < kInside * size;
  });
  std::vector<SharedTrait> shared;
  if (inside.empty() || others <= 0) return shared;
  std::map<Trait, size_t> everywhere;
  service.ForEach([&](const registry::Instance& instance) {
    for (const Trait& trait : TraitsOf(instance)) {
      if (inside.contains(trait)) ++everywhere[trait];
    }
  });
  for (const auto& [trait, count] : inside) {
    if (static_cast<double>(everywhere[trait] - count) < kOutside * others) {
      shared.push_back({trait, count});
    }
  }
  if (shared.size() > kSharedMax) shared.resize(kSharedMax);
  return shared;
}

}  // namespace

std::vector<std::string> PiecesOf(std::string_view output) {
  std::vector<std::string> pieces;
  for (const char c : output) {
    if (pieces.empty() || absl::ascii_isdigit(c) != absl::ascii_isdigit(pieces.back().back()))
      pieces.emplace_back();
    pieces.back() += c;
  }
  return pieces;
}

std::string GroupKeyOf(std::string_view output) {
  std::string key;
  for (const char c : output) {
    if (!absl::ascii_isdigit(c)) {
      key += c;
    } else if (key.empty() || key.back() != '0') {
      key += '0';
    }
  }
  return key;
}

void MarkDifferences(const std::vector<std::string>& other, std::vector<std::string>& pieces) {
  for (size_t i = 0; i < std::min(other.size(), pieces.size()); ++i) {
    if (other[i] != pieces[i]) pieces[i] = kAny;
  }
}

std::string JoinPieces(const std::vector<std::string>& pieces) {
  // A run of numbers with only `.` or `:` between them is one thing, as an address and its port
  // are.
  std::string text;
  for (size_t i = 0; i < pieces.size();) {
    const bool number = pieces[i] == kAny || absl::ascii_isdigit(pieces[i].front());
    size_t end = i + 1;
    while (number && end + 1 < pieces.size() && (pieces[end] == "." || pieces[end] == ":"))
      end += 2;
    const auto begin = pieces.begin() + static_cast<std::ptrdiff_t>(i);
    const auto stop = pieces.begin() + static_cast<std::ptrdiff_t>(end);
    if (number && std::find(begin, stop, kAny) != stop) {
      text += kAny;
    } else {
      for (auto piece = begin; piece != stop; ++piece) text += *piece;
    }
    i = end;
  }
  return text;
}

void WriteOutputGroups(const RowSource& source, const std::string& service, JsonWriter& json) {
  std::map<std::string, Group> groups;
  const std::optional<SeenService> entry = source.FindService(service);
  if (entry) {
    InDns(source.config, *entry, source.questions)
        .ForEachLeftOut([&](const registry::Instance& instance) {
          const registry::HealthCheck* check = WorstOf(source.snapshot, instance);
          if (check == nullptr || IsMaintenance(*check)) return;
          const std::string output = registry::CauseOf(check->output.get());
          Group& group = groups[GroupKeyOf(output)];
          if (group.pieces.empty()) {
            group.pieces = PiecesOf(output);
          } else {
            MarkDifferences(PiecesOf(output), group.pieces);
          }
          group.instances.push_back(&instance);
        });
  }
  std::vector<const Group*> sorted;
  sorted.reserve(groups.size());
  for (const auto& [key, group] : groups) sorted.push_back(&group);
  std::ranges::stable_sort(sorted, [](const Group* a, const Group* b) {
    return a->instances.size() > b->instances.size();
  });
  if (sorted.size() > kGroupsMax) sorted.resize(kGroupsMax);
  json.BeginArray();
  for (const Group* group : sorted) {
    json.BeginObject();
    json.Field("Output", JoinPieces(group->pieces));
    json.UintField("Count", group->instances.size());
    json.BeginArray("Shared");
    for (const SharedTrait& shared : FindShared(*group, *entry)) {
      json.BeginObject();
      json.Field("Key", shared.trait.first);
      json.Field("Value", shared.trait.second);
      json.UintField("Count", shared.count);
      json.EndObject();
    }
    json.EndArray();
    json.EndObject();
  }
  json.EndArray();
}

}  // namespace pharos::http
