// Files of the system: units, resolved.conf, resolv.conf, and a process's stat and status.
#include <cstddef>
#include <cstdint>
#include <sstream>
#include <string>

#include "base/check.h"
#include "base/machine/proc_file.h"
#include "cli/client/unit_file.h"
#include "cli/doctor/service_unit.h"
#include "cli/setup/resolved_config.h"
#include "dns/forward/upstreams/resolv_conf.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace agent = pharos::agent;
  const std::string text(reinterpret_cast<const char*>(data), size);
  for (const agent::UnitAssignment& each : agent::ParseUnitFile(text))
    CHECK(each.value.find('\n') == std::string::npos);
  agent::ParsePathConditions(text);
  agent::ReadResolvedConfig({{"/etc/systemd/resolved.conf", text}});
  CHECK(pharos::dns::ReadNameservers(text).size() <= pharos::dns::NameserversOf(text).size());
  pharos::ParseProcessStat(text);
  std::istringstream lines(text);
  pharos::LeadingNumber(pharos::ParseKeyedLines(lines), "Uid");
  return 0;
}
