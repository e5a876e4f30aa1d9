#include "registry/snapshot/topic.h"

namespace pharos::registry {

Topic Topic::Of(Kind kind, std::string_view name) {
  return Topic(static_cast<char>(kind) + std::string(name));
}

bool HasAnyOf(const Snapshot& snapshot, const Topic& topic) {
  if (topic.empty()) return false;
  const std::string_view name = topic.name();
  switch (topic.kind()) {
    case Topic::Kind::kNode:
      return snapshot.FindNode(name) != nullptr;
    case Topic::Kind::kService:
      return snapshot.FindSlot(name) != nullptr;
    case Topic::Kind::kConnect:
      return snapshot.FindConnect(name) != nullptr;
    case Topic::Kind::kQueries:
      return snapshot.queries_index() > 0;
    default:
      return snapshot.nodes_index() > 0;
  }
}

std::set<Topic> TopicsOf(const Changes& changes) {
  std::set<Topic> topics;
  if (changes.nodes) topics.insert(Topic::Nodes());
  if (changes.services) topics.insert(Topic::Services());
  if (changes.checks) topics.insert(Topic::Checks());
  for (const std::string& name : changes.node_names) topics.insert(Topic::Node(name));
  for (const std::string& name : changes.service_names) topics.insert(Topic::Service(name));
  for (const std::string& name : changes.connect_names) topics.insert(Topic::Connect(name));
  if (changes.queries) topics.insert(Topic::Queries());
  for (const std::string& name : changes.steered_names) topics.insert(Topic::Service(name));
  if (changes.entries) topics.insert(Topic::Entries());
  return topics;
}

}  // namespace pharos::registry
