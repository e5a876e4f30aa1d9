// This machine's processes, from /proc.
#pragma once

#include <string>
#include <vector>

namespace pharos::agent {

std::vector<std::string> ListProcesses();

// These return nothing once the process has gone. `pid` may be "self".
std::string ReadProcFile(const std::string& pid, const char* name);
std::string ReadProcLink(const std::string& pid, const char* name);
std::vector<std::string> ReadProcList(const std::string& pid, const char* name);

}  // namespace pharos::agent
