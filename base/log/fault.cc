#include "base/log/fault.h"

#include "base/log/cause_code.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/times.h"

namespace pharos {
namespace {

struct ReportedFaults {
  struct Entry {
    std::string cause, code;
    MonotonicTime until;
  };

  std::map<Fault, Entry>& Current() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    std::erase_if(entries,
                  [](const auto& each) { return each.second.until <= MonotonicTime::Now(); });
    return entries;
  }

  Mutex mutex;
  std::map<Fault, Entry> entries ABSL_GUARDED_BY(mutex);
};

ReportedFaults& AllFaults() {
  static auto* const all = new ReportedFaults;  // Outlives all threads.
  return *all;
}

}  // namespace

std::string Fault::title() const {
  std::string text(type().title);
  const size_t at = text.find(kSubjectMark);
  return at == std::string::npos ? text : text.replace(at, kSubjectMark.size(), subject);
}

void ReportFault(const Fault& fault, const absl::Status& cause, absl::Duration lasts) {
  ReportedFaults& all = AllFaults();
  {
    const MutexLock lock(all.mutex);
    const bool was_ok = all.Current().erase(fault) == 0;
    if (!cause.ok())
      all.entries[fault] = {std::string(cause.message()), CauseCodeOf(cause),
                            MonotonicTime::Now() + lasts};
    if (was_ok == cause.ok()) return;
  }
  const FaultType& type = fault.type();
  const LogLevel level = type.severity == FaultSeverity::kNotice    ? LogLevel::kDebug
                         : type.severity == FaultSeverity::kWarning ? LogLevel::kWarn
                                                                    : LogLevel::kError;
  if (cause.ok()) {
    PHAROS_LOG(kInfo, type.component, "Resolved: %s", fault.title());
  } else if (LogEnabled(level)) {
    WriteLog(level, type.component, absl::StrFormat("%s: %s", fault.title(), cause.message()));
  }
}

void ForgetFault(const Fault& fault) {
  ReportedFaults& all = AllFaults();
  const MutexLock lock(all.mutex);
  all.entries.erase(fault);
}

Faults CurrentFaults() {
  ReportedFaults& all = AllFaults();
  const MutexLock lock(all.mutex);
  Faults faults;
  for (const auto& [fault, entry] : all.Current()) faults.emplace(fault, entry.cause);
  return faults;
}

std::set<std::string> CurrentCauseCodes() {
  ReportedFaults& all = AllFaults();
  const MutexLock lock(all.mutex);
  std::set<std::string> codes;
  for (const auto& [fault, entry] : all.Current()) codes.insert(entry.code);
  codes.erase("");
  return codes;
}

}  // namespace pharos
