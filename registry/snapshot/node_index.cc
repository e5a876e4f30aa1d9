#include "registry/snapshot/node_index.h"

#include <functional>

#include "absl/hash/hash.h"
#include "base/containers/persistent_map.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

uint64_t HashOfMeta(std::string_view key, std::string_view value) {
  return absl::HashOf(HashKey(key), HashKey(value));
}

}  // namespace

NodeIndex::Candidates NodeIndex::WithHash(uint64_t hash) const {
  const size_t begin =
      entries_.PartitionPoint([hash](const Entry& each) { return each.hash < hash; }).position;
  const size_t end =
      entries_.PartitionPoint([hash](const Entry& each) { return each.hash <= hash; }).position;
  return {{entries_.From(begin), entries_.From(end)}, end - begin};
}

NodeIndex::Candidates NodeIndex::WithMeta(std::string_view key, std::string_view value) const {
  return WithHash(HashOfMeta(key, value));
}

const Node* NodeIndex::FindId(std::string_view lower_id) const {
  const Candidates candidates = WithHash(HashKey(lower_id));
  const Node* first = nullptr;
  for (const auto& [hash, node] : candidates.entries) {
    if (CompareIgnoringCase(node->id, lower_id) != 0) continue;
    if (first == nullptr || LessIgnoringCase(node->name, first->name)) first = node;
  }
  return first;
}

void NodeIndex::Set(Entry entry, bool is_there) {
  const auto [position, found] = entries_.PartitionPoint([entry](const Entry& each) {
    return each.hash != entry.hash ? each.hash < entry.hash : std::less()(each.node, entry.node);
  });
  const bool was_there = found != nullptr && found->hash == entry.hash && found->node == entry.node;
  if (is_there && !was_there) entries_.Insert(position, entry);
  if (was_there && !is_there) entries_.Erase(position);
}

void NodeIndex::Replace(const Node* before, const Node* after) {
  if (before == after) return;
  for (const Node* const node : {before, after}) {
    if (node == nullptr) continue;
    if (!node->id.empty())
      Set({HashKey(std::string_view(LowerCase(node->id))), node}, node == after);
    for (const auto& [key, value] : node->meta) Set({HashOfMeta(key, value), node}, node == after);
  }
}

}  // namespace pharos::registry
