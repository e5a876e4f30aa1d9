// Writes the log to syslog on a thread of its own, as syslog(3) blocks while the daemon does not
// read. Any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

namespace spdlog::sinks {
class sink;
}

namespace pharos {

// Up to 1,024 lines wait, each cut to 8 KiB; beyond that the oldest is dropped. `pattern` is
// spdlog's.
std::shared_ptr<spdlog::sinks::sink> MakeSyslogSink(int facility, const std::string& pattern);
// Before the process ends or is replaced: gives syslog a second to take what waits.
void FlushSyslog();
uint64_t DroppedSyslogLines();

}  // namespace pharos
