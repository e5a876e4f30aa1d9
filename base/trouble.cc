#include "base/trouble.h"

#include "base/log.h"
#include "base/mutex.h"

namespace pharos {
namespace {

struct Reported {
  Mutex mutex;
  std::map<std::string, std::string> troubles ABSL_GUARDED_BY(mutex);
};

Reported& All() {
  static Reported* const all = new Reported;  // Outlives all threads.
  return *all;
}

}  // namespace

void ReportTrouble(std::string_view component, const std::string& what, const absl::Status& status,
                   LogLevel level) {
  Reported& all = All();
  const std::string why(status.message());
  {
    const MutexLock lock(all.mutex);
    const auto found = all.troubles.find(what);
    if (status.ok() == (found == all.troubles.end())) {
      // As before, but the reason may be another.
      if (!status.ok()) found->second = why;
      return;
    }
    if (status.ok()) {
      all.troubles.erase(found);
    } else {
      all.troubles.emplace(what, why);
    }
  }
  if (status.ok()) {
    PHAROS_LOG(kInfo, component, "Resolved: %s", what);
  } else if (LogEnabled(level)) {
    WriteLog(level, component, absl::StrFormat("%s: %s", what, why));
  }
}

void ForgetTrouble(const std::string& what) {
  Reported& all = All();
  const MutexLock lock(all.mutex);
  all.troubles.erase(what);
}

std::map<std::string, std::string> Troubles() {
  Reported& all = All();
  const MutexLock lock(all.mutex);
  return all.troubles;
}

}  // namespace pharos
