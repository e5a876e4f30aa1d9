#include "cluster/members/unsteered_agents.h"

#include <vector>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/utf8.h"
#include "cluster/compat/old_agents.h"
#include "cluster/members/gossip_tags.h"

namespace pharos::cluster {

void UnsteeredAgents::OnMember(const gossip::MemberEvent& event) {
  using Kind = gossip::MemberEvent::Kind;
  const gossip::Member& member = event.member;
  const std::string build = member.Tag("build"), version = build.substr(0, build.find(':'));
  const bool is_alive = event.kind == Kind::kJoin || event.kind == Kind::kUpdate;
  const MutexLock lock(mutex_);
  if (is_alive && member.Tag(kRoleTag) == kRole && IgnoresSteering(version)) {
    versions_[member.name] = version;
  } else {
    versions_.erase(member.name);
  }
}

absl::Status UnsteeredAgents::CheckNone() const {
  constexpr size_t kNamedMax = 8, kTextBytesMax = 128;
  const MutexLock lock(mutex_);
  if (versions_.empty()) return absl::OkStatus();
  std::vector<std::string> named;
  for (const auto& [name, version] : versions_) {
    if (named.size() == kNamedMax) {
      named.push_back(absl::StrFormat("and %d more", versions_.size() - kNamedMax));
      break;
    }
    named.push_back(
        absl::StrFormat("%s (%s)", ToUtf8(name, kTextBytesMax), ToUtf8(version, kTextBytesMax)));
  }
  return absl::FailedPreconditionError(absl::StrFormat(
      "These agents run a version of Pharos that would ignore this entry: %s. Upgrade them to %s "
      "or later first; nothing was changed",
      absl::StrJoin(named, ", "), kSteeringRelease));
}

}  // namespace pharos::cluster
