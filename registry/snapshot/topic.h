// The name of a part of the catalog. Readers wait for changes by topic, and agents without the
// whole catalog fetch parts by topic.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "registry/snapshot/changes.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// A value. All names are in lower case.
class Topic {
 public:
  // The letters travel between agents and are kept on disk, so they never change.
  enum class Kind : char {
    kNone = '\0',
    kNodes = 'N',
    kServices = 'S',
    kChecks = 'C',
    kQueries = 'Q',
    kEntries = 'I',
    kAcl = 'A',
    kNode = 'n',
    kWholeNode = 'w',
    kService = 's',
    kConnect = 'm',
  };

  // No topic: no catalog has anything of it.
  Topic() = default;
  // From text(). Any text is taken: kind() may then be none of the above.
  explicit Topic(std::string text) : text_(std::move(text)) {}

  // All nodes, services, checks, prepared queries or configuration entries.
  static Topic Nodes() { return Of(Kind::kNodes); }
  static Topic Services() { return Of(Kind::kServices); }
  static Topic Checks() { return Of(Kind::kChecks); }
  static Topic Queries() { return Of(Kind::kQueries); }
  static Topic Entries() { return Of(Kind::kEntries); }
  // All tokens, policies and roles.
  static Topic Acl() { return Of(Kind::kAcl); }
  // A node alone, and a node with its services and checks.
  static Topic Node(std::string_view name) { return Of(Kind::kNode, name); }
  static Topic WholeNode(std::string_view name) { return Of(Kind::kWholeNode, name); }
  // The instances of a service with its resolver and splitter, and the instances that stand for it
  // in the mesh.
  static Topic Service(std::string_view name) { return Of(Kind::kService, name); }
  static Topic Connect(std::string_view name) { return Of(Kind::kConnect, name); }

  bool empty() const { return text_.empty(); }
  Kind kind() const { return empty() ? Kind::kNone : static_cast<Kind>(text_.front()); }
  // Empty for a topic that is about all of a kind.
  std::string_view name() const { return std::string_view(text_).substr(empty() ? 0 : 1); }
  const std::string& text() const { return text_; }

  friend bool operator==(const Topic&, const Topic&) = default;
  friend bool operator<(const Topic& a, const Topic& b) { return a.text_ < b.text_; }
  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const Topic& topic) {
    return Hash::combine(std::move(hash), topic.text_);
  }

 private:
  static Topic Of(Kind kind, std::string_view name = {});

  std::string text_;
};

// The topics that readers may wait for, of all that a publication changed.
std::set<Topic> TopicsOf(const Changes& changes);

// Whether the catalog has anything that the topic is about.
bool HasAnyOf(const Snapshot& snapshot, const Topic& topic);

}  // namespace pharos::registry
