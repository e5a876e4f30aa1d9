#include "cli/client/moved_node.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

TEST(ConsulCommand, KeepsEveryByteOfItsOptions) {
  const ConsulCommand command{"/a b", {"-hcl", " a = \"\\\"\n", "", " ", "\"\"", "\xff"}};
  const ConsulCommand read = ConsulCommand::Parse(command.Format()).value();
  EXPECT_EQ(read.directory, command.directory);
  EXPECT_EQ(read.options, command.options);
}

TEST(ConsulCommand, ReadsAnEditedFile) {
  const ConsulCommand read = ConsulCommand::Parse("/srv \r\n-config-dir \r\n\r\n  conf").value();
  EXPECT_EQ(read.ToRequest().value().paths, std::vector<std::string>{"/srv/conf"});
  EXPECT_FALSE(ConsulCommand::Parse("-config-dir\nconf\n").ok());
}

}  // namespace
}  // namespace pharos::agent
