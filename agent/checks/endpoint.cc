#include "agent/checks/endpoint.h"

#include <netdb.h>

#include <array>

#include "absl/strings/str_format.h"
#include "base/text/text.h"

namespace pharos::agent {
namespace {

// A number, or a name from /etc/services; 0 for neither.
uint16_t ParseCheckPort(const std::string& text) {
  uint16_t port = 0;
  if (ParseInteger(text, port)) return port;
  if (text == "http") return 80;  // Go knows these two without the file.
  if (text == "https") return 443;
  servent entry{}, *found = nullptr;
  std::array<char, 1024> buffer{};
  getservbyname_r(text.c_str(), nullptr, &entry, buffer.data(), buffer.size(), &found);
  return found == nullptr ? 0 : ntohs(static_cast<uint16_t>(found->s_port));
}

}  // namespace

absl::StatusOr<Endpoint> ParseEndpoint(std::string_view text) {
  absl::Status wrong =
      absl::InvalidArgumentError(absl::StrFormat("address %s: expected host:port", text));
  const size_t colon = text.rfind(':');
  // A NUL would end a name early where C reads it.
  if (colon == std::string_view::npos || text.find('\0') != std::string_view::npos) return wrong;
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != std::string_view::npos) {
    return wrong;
  }
  const uint16_t port = ParseCheckPort(std::string(text.substr(colon + 1)));
  if (port == 0) return wrong;
  if (host.empty()) host = kThisMachine;
  return Endpoint{.host = std::string(host), .port = port};
}

}  // namespace pharos::agent
