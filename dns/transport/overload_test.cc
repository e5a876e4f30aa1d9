#include "dns/transport/overload.h"

#include <gtest/gtest.h>

namespace pharos::dns {
namespace {

TEST(Overload, LastsASecondAfterTheQueueWasOverHalfFull) {
  Overload overload;
  overload.OnQueue(50, 100, 5000);
  EXPECT_FALSE(overload.IsActive(5000));
  overload.OnQueue(51, 100, 5000);
  overload.OnQueue(0, 100, 5500);
  EXPECT_TRUE(overload.IsActive(5999));
  EXPECT_FALSE(overload.IsActive(6000));
}

}  // namespace
}  // namespace pharos::dns
