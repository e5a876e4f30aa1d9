#include "cli/import/stored_reasons.h"

#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "cli/client/key_client.h"

namespace pharos::agent {

void StoredReasons::Set(const std::string& name, const std::string& reason) {
  if (!reason.empty()) {
    all_[name] = reason;
  } else if (all_.erase(name) == 0) {
    return;
  }
  if (!folder_.empty()) unsaved_.insert(name);
}

absl::Status StoredReasons::Save() {
  for (; !unsaved_.empty(); unsaved_.erase(unsaved_.begin())) {
    const std::string& name = *unsaved_.begin();
    const absl::StatusOr<bool> changed =
        all_.contains(name) ? ChangeKey(target_, "PUT", folder_ + name,
                                        {{"flags", absl::StrCat(flags_)}}, all_.at(name))
                            : ChangeKey(target_, "DELETE", folder_ + name, {});
    RETURN_IF_ERROR(changed.status());
  }
  return absl::OkStatus();
}

absl::Status StoredReasons::Load() {
  if (folder_.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(Save());
  ASSIGN_OR_RETURN(const KeyList found,
                   ReadKeys(target_, folder_, {{"recurse", ""}, {"consistent", ""}}));
  all_.clear();
  for (const KeyEntry& entry : found.entries) all_[entry.key.substr(folder_.size())] = entry.value;
  return absl::OkStatus();
}

}  // namespace pharos::agent
