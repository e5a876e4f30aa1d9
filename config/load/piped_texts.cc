#include "config/load/piped_texts.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/files/file.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {
namespace {

// Empty if the pipe has no writer. ReadFile would wait for one.
absl::StatusOr<std::string> ReadFromPresentWriter(const std::string& path) {
  const Socket pipe(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (pipe.fd() < 0 || fcntl(pipe.fd(), F_SETFL, 0) != 0) return FileError("read", path, errno);
  std::string text(kConfigOctetsMax + 1, '\0');
  for (size_t size = 0; size < text.size();) {
    const ssize_t got = read(pipe.fd(), &text[size], text.size() - size);
    if (got < 0) return FileError("read", path, errno);
    if (got == 0) return text.substr(0, size);
    size += static_cast<size_t>(got);
  }
  return FileError("read", path, EFBIG);
}

}  // namespace

absl::StatusOr<std::optional<std::string>> ReadPipedText(const std::string& path,
                                                         PipedTexts& kept) {
  std::error_code error;
  const bool is_pipe = std::filesystem::is_fifo(path, error);
  const auto found = kept.find(path);
  if (found == kept.end()) {
    if (!is_pipe) return std::nullopt;
    const bool is_named = !std::filesystem::canonical(path, error).empty();
    ASSIGN_OR_RETURN(std::string text, ReadFile(path, kConfigOctetsMax));
    kept[path] = {text, is_named};
    return text;
  }
  // After a restart in place, a path such as /dev/fd/63 names another descriptor.
  PipedText& piped = found->second;
  if (!piped.is_named || !Exists(path)) return piped.text;
  if (!is_pipe) return std::nullopt;
  ASSIGN_OR_RETURN(std::string text, ReadFromPresentWriter(path));
  if (!text.empty()) piped.text = std::move(text);
  return piped.text;
}

}  // namespace pharos::agent
