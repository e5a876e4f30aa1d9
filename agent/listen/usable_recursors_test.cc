#include "agent/listen/usable_recursors.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_join.h"

namespace pharos::agent {
namespace {

TEST(UsableRecursors, ReplacesWhatIsDeferredAndSaysWhatIsSkipped) {
  const struct {
    std::string deferred, want, skipped;
  } kRows[] = {
      {"two.example:54", "192.0.2.1:54 192.0.2.2:54", ""},
      {"tls://two.example", "tls://192.0.2.1:853#two.example tls://192.0.2.2:853#two.example", ""},
      {"two.example:53", "192.0.2.2:53", "192.0.2.1:53 is skipped: it is this agent's own address"},
      {"none.example:53", "", "none.example:53 is skipped: no such host"},
      {"[fe80::1%lo]:53", "[fe80::1%lo]:53", ""},
      {"[fe80::1%none-such]:53", "", "interface none-such does not exist"},
      {R"({{ GetInterfaceIP "eth0" }} 10.0.0.5:53)", "10.0.0.5:53", ""},
      {R"({{ GetInterfaceIP "vpn0" }}:54 10.0.0.9)", "10.0.0.9:53", "returns no address"},
  };
  const std::vector<InterfaceAddress> interfaces = {{"eth0", *IpAddress::Parse("10.0.0.5")}};
  const std::vector<SocketAddress> listening = {{*IpAddress::Parse("192.0.2.1"), 53}};
  const auto find_host = [](const std::string& name) -> absl::StatusOr<std::vector<IpAddress>> {
    if (name != "two.example") return absl::UnavailableError("no such host");
    return std::vector{*IpAddress::Parse("192.0.2.1"), *IpAddress::Parse("192.0.2.2")};
  };
  for (const auto& row : kRows) {
    const dns::Upstream configured = {.address = {}, .deferred = row.deferred};
    std::vector<std::string> usable, skipped;
    for (const dns::Upstream& upstream :
         UsableRecursors({&configured, 1}, {interfaces, listening, find_host}, skipped)) {
      usable.push_back(upstream.ToString());
    }
    EXPECT_EQ(absl::StrJoin(usable, " "), row.want) << row.deferred;
    EXPECT_EQ(skipped.size(), row.skipped.empty() ? 0U : 1U) << row.deferred;
    EXPECT_THAT(absl::StrJoin(skipped, ""), testing::HasSubstr(row.skipped)) << row.deferred;
  }
}

}  // namespace
}  // namespace pharos::agent
