// The names that clients lose with a node or an instance. A name is SERVICE, or TAG.SERVICE while
// the service itself resolves. It includes the steered names that lead to the instances.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "http/ui/rows.h"
#include "http/ui/steered_name.h"

namespace pharos::http {

// For one request. It caches what it learns about each name, as many nodes share a service.
class LostNames {
 public:
  explicit LostNames(const RowSource& source) : source_(source) {}

  // The names of the node's instances that do not resolve, and those that resolve but would not
  // without these instances. With `only`, both are about the one instance with that ID.
  std::set<std::string> NotResolving(const SeenNode& node, std::string_view only = {});
  std::set<std::string> AtRisk(const SeenNode& node, std::string_view only = {});
  // Whether the name resolves now. Both are in lower case, and the tag may be empty.
  bool Resolves(const std::string& service, const std::string& tag);
  // Whether clients can look the service up with this tag.
  bool HasTagName(const registry::ServiceEntry& service, const std::string& tag) const;

 private:
  using Name = std::pair<std::string, std::string>;  // A service and a tag, as for Resolves.

  // The names of the instances, each with whether one of these instances can be in its answer.
  std::map<Name, bool> NamesOn(const SeenNode& node, std::string_view only);
  // The names that the instance is part of, whatever its health.
  std::vector<Name> NamesOf(const registry::ServiceEntry& service,
                            const registry::Instance& instance);
  bool ResolvesWithout(const Name& name, const IsGone& is_gone);
  // The steering of the name with all instances present.
  const SteeredName& Steered(const std::string& name);
  std::string Spell(const Name& name) const;

  const RowSource& source_;
  std::map<Name, bool> resolves_;
  std::map<std::string, SteeredName> steered_;
};

// The name with the tag in front, if there is one.
std::string WithTag(const std::string& tag, std::string_view service);

}  // namespace pharos::http
