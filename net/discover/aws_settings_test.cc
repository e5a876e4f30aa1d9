#include "net/discover/aws_settings.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/files/file.h"

namespace pharos::net {
namespace {

// The default profile of a configuration file with this text. Nothing is sent anywhere.
class AwsSettingsTest : public testing::Test {
 protected:
  void SetUp() override {
    std::vector<std::string> inherited;
    for (char** each = environ; *each != nullptr; ++each) inherited.emplace_back(*each);
    for (const std::string& each : inherited) {
      if (each.starts_with("AWS_")) unsetenv(each.substr(0, each.find('=')).c_str());
    }
    setenv("AWS_CONFIG_FILE", path_.c_str(), 1);
    setenv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null", 1);
  }
  void TearDown() override { unlink(path_.c_str()); }

  AwsSettings Read(const std::string& text) const {
    EXPECT_TRUE(ReplaceFileLoosely(path_, text).ok());
    return {};
  }

 private:
  const std::string path_ = absl::StrCat(testing::TempDir(), "aws-config-", getpid());
};

TEST_F(AwsSettingsTest, ReadsFilesAsTheSdksDo) {
  const struct {
    const char *shows, *text;
  } kRows[] = {
      {"an indented line is nested", "[default]\nregion = a\ns3 =\n  region = b\n"},
      {"nesting ends", "[default]\ns3 =\n  region = b\nregion = a\n"},
      {"a whole section may be indented", "[default]\n  output =\n  region = a\n"},
      {"comments", "[default] ; c\n#region = b\nregion = a\t# c\n"},
      {"quotes, colons and capitals", "[default]\nRegion: \"a\"\n"},
      {"a byte order mark and CRLF", "\xef\xbb\xbf[default]\r\nregion=a\r\n"},
      {"the prefix wins", "[ profile  default ]\nregion = a\n[default]\nregion = b\n"},
      {"sections are merged", "[default]\nregion = b\n[profile x]\n[default]\nregion = a"},
  };
  for (const auto& row : kRows) EXPECT_EQ(Read(row.text).OfProfile("region"), "a") << row.shows;
  EXPECT_FALSE(Read("region = a\n").profile_status().ok());
  std::string utf16 = "\xff\xfe";
  for (const char c : std::string_view("[default]\r\nregion = a\r\n")) utf16 += {c, '\0'};
  EXPECT_EQ(Read(utf16).OfProfile("region"), "a");
  EXPECT_FALSE(Read(utf16.substr(2)).profile_status().ok());
}

TEST_F(AwsSettingsTest, EndpointsFollowThePartitionAndTheProfile) {
  const struct {
    const char *settings, *region, *want;
  } kRows[] = {
      {"", "eu-west-1", "https://ec2.eu-west-1.amazonaws.com/"},
      {"", "cn-north-1", "https://ec2.cn-north-1.amazonaws.com.cn/"},
      {"", "us-isob-east-1", "https://ec2.us-isob-east-1.sc2s.sgov.gov/"},
      {"", "eusc-de-east-1", "https://ec2.eusc-de-east-1.amazonaws.eu/"},
      {"use_fips_endpoint = true", "us-east-1", "https://ec2-fips.us-east-1.amazonaws.com/"},
      {"use_fips_endpoint = true", "us-gov-west-1", "https://ec2.us-gov-west-1.amazonaws.com/"},
      {"use_dualstack_endpoint = true", "us-east-1", "https://ec2.us-east-1.api.aws/"},
      {"use_dualstack_endpoint = false", "us-east-1", "https://ec2.us-east-1.amazonaws.com/"},
      {"endpoint_url = https://all", "r", "https://all/"},
      {"endpoint_url = https://all\nservices = s\n[services s]\nec2 =\n endpoint_url = "
       "https://one/",
       "r", "https://one/"},
      {"endpoint_url = https://all\nignore_configured_endpoint_urls = true", "r",
       "https://ec2.r.amazonaws.com/"},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(Read(absl::StrCat("[default]\n", row.settings)).Endpoint("ec2", row.region),
              row.want);
  }
}

}  // namespace
}  // namespace pharos::net
