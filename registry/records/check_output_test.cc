#include "registry/records/check_output.h"

#include <gtest/gtest.h>

namespace pharos::registry {
namespace {

TEST(CauseOf, IsTheLineThatSaysWhy) {
  const struct {
    std::string_view shows, output, want;
  } kRows[] = {
      {"nothing", "", ""},
      {"one line", "disk full\n", "disk full"},
      {"the last line, where programs say why they end", "1\n2\npassword wrong\n\n",
       "password wrong"},
      {"not the note of what was cut", "Captured 30 of 5049 bytes\n...\n99\npassword wrong\n",
       "password wrong"},
      {"a plugin's summary, not its details",
       "DISK CRITICAL - free: / 1 MB\n/ 15 GB\n/boot 68 MB\n", "DISK CRITICAL - free: / 1 MB"},
      {"the last exception, not where it was thrown",
       "java.lang.RuntimeException: x\n\tat a.B.run(B.java:1)\nCaused by: no route to db\n"
       "\tat a.TimeoutException.run(C.java:2)\n\t... 3 more\n",
       "Caused by: no route to db"},
      {"a panic, not the trace behind it",
       "panic: no key\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:5 +0x1d\nexit status 2\n",
       "panic: no key"},
      {"an HTTP status with the cause in the body",
       "HTTP GET http://a/: 503 Service Unavailable Output: {\n  \"status\": 1,\n  \"error\": "
       "\"db\"\n}",
       "HTTP GET http://a/: 503 Service Unavailable Output: \"error\": \"db\""},
      {"an HTTP status without a body",
       "HTTP GET http://a/: 500 Oh Output: ", "HTTP GET http://a/: 500 Oh Output: "},
      {"a time-out, not what was printed before it",
       "Timed out (5s) running check\n\nerror: none\n", "Timed out (5s) running check"},
  };
  for (const auto& row : kRows) EXPECT_EQ(CauseOf(row.output), row.want) << row.shows;
}

TEST(CauseOf, IsCutBetweenCharacters) {
  std::string line = "x";
  for (int i = 0; i < 200; ++i) line += "\u00fc";
  const std::string cause = CauseOf(line);
  EXPECT_EQ(cause, line.substr(0, 199) + "...");
}

TEST(DescribeFailure, NamesTheReasonOfAMaintenance) {
  HealthCheck check;
  check.id = "_node_maintenance";
  check.notes = "new disks";
  EXPECT_EQ(DescribeFailure(check), "the node is in maintenance: new disks");
  check.id = "_service_maintenance:web";
  EXPECT_EQ(DescribeFailure(check), "the service is in maintenance: new disks");
  check.id = "disk";
  check.output = "1\nfull";
  EXPECT_EQ(DescribeFailure(check), "check \"disk\" is critical: full");
}

}  // namespace
}  // namespace pharos::registry
