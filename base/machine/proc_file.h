// Reads the text files of /proc; see proc(5). Any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <istream>
#include <map>
#include <optional>
#include <string>

namespace pharos {

// The first value of each key in a file with a key, a separator and a value on each line, such as
// status, meminfo or /etc/os-release. Blanks and double quotes around a value are removed.
using KeyedLines = std::map<std::string, std::string>;
KeyedLines ParseKeyedLines(std::istream& text, char separator = ':');
// Empty if the file cannot be read.
KeyedLines ReadKeyedLines(const std::string& path, char separator = ':');

// The number that the value of `key` begins with, without its unit; `otherwise` if there is none.
uint64_t LeadingNumber(const KeyedLines& lines, const std::string& key, uint64_t otherwise = 0);

// From /proc/PID/stat.
struct ProcessStat {
  bool is_zombie = false;
  pid_t parent = 0, session = 0;
  int64_t start_ticks = 0;  // Since the boot, in units of _SC_CLK_TCK.
};
std::optional<ProcessStat> ParseProcessStat(const std::string& text);
// nullopt once the process has gone.
std::optional<ProcessStat> ReadProcessStat(const std::string& pid);

}  // namespace pharos
