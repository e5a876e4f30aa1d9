#include "base/lifecycle/service_manager.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <string>

#include "absl/strings/str_cat.h"
#include "base/sockets/socket.h"

namespace pharos {
namespace {

using testing::MatchesRegex;

// Listens as systemd does.
class Manager {
 public:
  explicit Manager(const std::string& name) : socket_(::socket(AF_UNIX, SOCK_DGRAM, 0)) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::copy(name.begin(), name.end(), address.sun_path);
    if (name[0] == '@') address.sun_path[0] = '\0';
    const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
    EXPECT_EQ(bind(socket_.fd(), reinterpret_cast<const sockaddr*>(&address), length), 0);
  }
  std::string Read() const {
    char text[4096];
    const ssize_t octets = recv(socket_.fd(), text, sizeof text, MSG_DONTWAIT);
    return octets < 0 ? "nothing" : std::string(text, static_cast<size_t>(octets));
  }

 private:
  Socket socket_;
};

TEST(ServiceManager, TellsSocketsOfBothKinds) {
  std::string folder = testing::TempDir() + "notify-XXXXXX";
  ASSERT_NE(mkdtemp(folder.data()), nullptr);
  for (const std::string& name :
       {folder + "/socket", absl::StrCat("@pharos-test-", getpid(), "/notify")}) {
    const Manager manager(name);
    ServiceManager service(name, absl::ZeroDuration());
    service.Ready();
    EXPECT_EQ(manager.Read(), "READY=1") << name;
    service.Reloading();
    EXPECT_THAT(manager.Read(), MatchesRegex("RELOADING=1\nMONOTONIC_USEC=[0-9]+")) << name;
    service.SetStatus("all is\nwell");
    service.SetStatus("all is\nwell");
    EXPECT_EQ(manager.Read(), "STATUS=all is well") << name;
    EXPECT_EQ(manager.Read(), "nothing") << name << ": what it knows already is not repeated";
    service.Stopping();
    EXPECT_EQ(manager.Read(), "STOPPING=1") << name;
  }
}

TEST(ServiceManager, GivesSignsOfLifeWhereTheyAreWaitedFor) {
  const struct {
    std::string shows, socket, watchdog, pid;
    absl::Duration interval;
  } kRows[] = {
      {"three in the time", "/none", "30000000", absl::StrCat(getpid()), absl::Seconds(10)},
      {"for any process", "/none", "3000000", "", absl::Seconds(1)},
      {"for another process", "/none", "3000000", "1", absl::InfiniteDuration()},
      {"no watchdog", "/none", "", "", absl::InfiniteDuration()},
      {"no time", "/none", "soon", "", absl::InfiniteDuration()},
      {"no socket", "", "3000000", "", absl::InfiniteDuration()},
      {"a socket of another kind", "vsock:2:1", "3000000", "", absl::InfiniteDuration()},
  };
  for (const auto& row : kRows) {
    setenv("NOTIFY_SOCKET", row.socket.c_str(), 1);
    setenv("WATCHDOG_USEC", row.watchdog.c_str(), 1);
    setenv("WATCHDOG_PID", row.pid.c_str(), 1);
    EXPECT_EQ(ServiceManager::FromEnvironment().alive_interval(), row.interval) << row.shows;
    for (const char* name : {"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"}) {
      EXPECT_EQ(getenv(name), nullptr) << row.shows << ": not for children";
    }
  }
}

}  // namespace
}  // namespace pharos
