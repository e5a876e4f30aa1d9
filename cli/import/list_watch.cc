#include "cli/import/list_watch.h"

#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"

namespace pharos::agent {

ListWatch::ListWatch(const ApiClient& client, std::string path, bool follows) {
  if (!follows) return;
  thread_ = std::jthread(
      [this, options = client.options(), path = std::move(path)] { Watch(options, path); });
}

bool ListWatch::WaitForStop(absl::Duration timeout) const {
  return stopped_.wait_for(absl::ToChronoNanoseconds(timeout)) == std::future_status::ready;
}

void ListWatch::Watch(ApiOptions options, const std::string& path) {
  constexpr absl::Duration kPause = absl::Milliseconds(250);
  options.timeout = absl::Seconds(45);
  options.is_cancelled = [this] { return WaitForStop({}); };
  const ApiClient client(std::move(options));
  uint64_t index = 0;
  do {
    const absl::StatusOr<ApiReply> reply =
        client.GetHeader(path, {{"index", absl::StrCat(index)}, {"wait", "30s"}});
    const uint64_t next = reply.ok() ? reply->index() : 0;
    if (std::exchange(index, next) != next || next == 0) has_changed_ = true;
  } while (!WaitForStop(index == 0 ? 4 * kPause : kPause));
}

}  // namespace pharos::agent
