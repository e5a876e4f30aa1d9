// The lists of the web interface, as scripts may read them too: /v1/ui/services, instances, nodes,
// maintenance, problems, lost, find and changes. Each is written from one snapshot, filtered and
// sorted here, and holds no more rows than were asked for.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/json/json_writer.h"
#include "dns/answer/names/answer_config.h"
#include "http/api/near.h"
#include "http/ui/history.h"
#include "http/ui/paging.h"
#include "http/ui/seen.h"
#include "http/ui/words.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// An upstream that does not do its work.
struct BadRecursor {
  std::string address;
  std::string state;        // down, looping
  absl::Time since;         // InfinitePast: nobody knows.
  bool none_is_up = false;  // The other recursors are down too.
};

// What all lists are made from; borrowed for one call.
struct RowSource {
  const registry::Snapshot& snapshot;
  const dns::AnswerConfig& config;
  const History& history;
  const Access* viewer = nullptr;              // Null: who sees everything.
  const acl::Authorizer* questions = nullptr;  // The rights of DNS; null: all.

  // What the viewer sees something of.
  void ForEachService(absl::FunctionRef<void(const SeenService&)> visit) const;
  void ForEachNode(absl::FunctionRef<void(const SeenNode&)> visit) const;
  // The same, but only nodes with a check that does not pass.
  void ForEachFailingNode(absl::FunctionRef<void(const SeenNode&)> visit) const;
  // Visits at least the services that have an instance which does not pass or is not in DNS.
  // Returns false if it had to visit all, as it does when ACLs hide some from the viewer or from
  // DNS.
  bool ForEachSuspectService(absl::FunctionRef<void(const SeenService&)> visit) const;
  // By a name in lower case; nullopt: there is none, or the viewer sees nothing of it.
  std::optional<SeenService> FindService(std::string_view lower_name) const;
  std::optional<SeenNode> FindNode(std::string_view lower_name) const;
};

struct ListQuery {
  std::vector<Word> words = {};
  std::string status = {};  // Which rows; empty: all of them.
  std::string sort = {};    // Empty: what fails first.
  PageOptions page = {};
};

// Of `status`: not-in-dns, partly, warning, maintenance, critical. `sort`: name, changed.
void WriteServices(const RowSource& source, const ListQuery& query, JsonWriter& json);

// Of a service or of a node, by their names in lower case; the other is empty. `status`: left-out,
// warning, maintenance.
struct InstancesOf {
  std::string service = {}, node = {};
};
void WriteInstanceRows(const RowSource& source, const InstancesOf& of, const ListQuery& query,
                       JsonWriter& json);
// Why instances of a service are left out, in groups.
void WriteOutputGroups(const RowSource& source, const std::string& service, JsonWriter& json);

// `status`: failed, failing, warning, maintenance. `sort`: name.
void WriteNodes(const RowSource& source, const ListQuery& query, const Distances& distances,
                JsonWriter& json);

// The nodes and the instances that were put in maintenance, the nodes first.
void WriteMaintenance(const RowSource& source, const ListQuery& query, JsonWriter& json);

// The names that are lost with a node (in lower case), or with its instance `id` if that is given.
void WriteLoss(const RowSource& source, const std::string& node, const std::string& id,
               JsonWriter& json);

// What is wrong, the worst first.
void WriteProblems(const RowSource& source, const std::vector<BadRecursor>& recursors, size_t limit,
                   JsonWriter& json);

// Services, nodes and instances, of each as many as `limit`, whose names begin with `text`, then
// those that have it within. Nodes and instances are also found by their addresses.
void WriteFound(const RowSource& source, const std::string& text, size_t limit, JsonWriter& json);

// `status`: a word of WordOf, or `failed` for critical and warning together.
void WriteChanges(const RowSource& source, const ListQuery& query, JsonWriter& json);

}  // namespace pharos::http
