#include "base/threads/loop_mailbox.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>
#include <memory>
#include <thread>

namespace pharos {
namespace {

TEST(LoopMailbox, WorkThatWaitsWhenItIsClosedNeverRuns) {
  Loop loop("test");
  const auto mailbox = std::make_shared<LoopMailbox>(loop);
  std::latch closed(1);
  bool ran = false;
  loop.Post([&] { closed.wait(); });
  EXPECT_TRUE(LoopMailbox::Post(mailbox, [&] { ran = true; }));
  mailbox->Close();
  closed.count_down();
  EXPECT_FALSE(LoopMailbox::Post(mailbox, [&] { ran = true; }));
  loop.Stop();
  EXPECT_FALSE(ran);
}

TEST(LoopMailbox, CloseWaitsForWorkThatRuns) {
  Loop loop("test");
  const auto mailbox = std::make_shared<LoopMailbox>(loop);
  std::latch started(1);
  std::atomic<bool> finished = false;
  LoopMailbox::Post(mailbox, [&] {
    started.count_down();
    // Goes on until Close has begun.
    while (LoopMailbox::Post(mailbox, [] {})) std::this_thread::yield();
    for (int i = 0; i < 1000; ++i) std::this_thread::yield();
    finished = true;
  });
  started.wait();
  mailbox->Close();
  EXPECT_TRUE(finished);
  loop.Stop();
}

TEST(LoopMailbox, WorkMayCloseItsOwnMailbox) {
  Loop loop("test");
  const auto mailbox = std::make_shared<LoopMailbox>(loop);
  LoopMailbox::Post(mailbox, [&] { mailbox->Close(); });
  loop.PostAndWait([] {});
  EXPECT_FALSE(LoopMailbox::Post(mailbox, [] {}));
}

}  // namespace
}  // namespace pharos
