#include "cli/client/command.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>

#include "base/version.h"
#include "cli/completion.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

const Command kCommands[] = {
    {"keygen", "Makes a key", RunKeygen},
    {"validate", "Checks", RunValidate},
    {"version", "Prints the version", RunVersion},
};

struct Outcome {
  int exit_status;
  std::string out, err;
};

Outcome RunPharos(std::vector<std::string_view> arguments) {
  std::ostringstream out, err;
  const int status = RunCommandLine(kCommands, arguments, {.out = out, .err = err});
  return {status, out.str(), err.str()};
}

// A configuration file that goes away with it.
class ConfigFile {
 public:
  explicit ConfigFile(std::string_view content) { std::ofstream(path_) << content; }
  ~ConfigFile() { std::remove(path_.c_str()); }
  const std::string& path() const { return path_; }

 private:
  std::string path_ = testing::TempDir() + "pharos-validate-" + std::to_string(getpid()) + ".hcl";
};

TEST(RunCommandLine, PrintsTheUsageWithoutACommand) {
  const Outcome got = RunPharos({});
  EXPECT_EQ(got.exit_status, 127);
  EXPECT_EQ(got.err,
            "Usage: pharos [--version] [--help] <command> [<args>]\n\nAvailable commands are:\n"
            "    keygen      Makes a key\n    validate    Checks\n"
            "    version     Prints the version\n");
  EXPECT_EQ(got.out, "");
}

TEST(RunCommandLine, NamesAnUnknownCommandAndTheNearestOne) {
  const struct {
    std::string_view shows, word, want;
  } kRows[] = {
      {"swapped letters", "valdiate",
       R"(Unknown command "pharos valdiate"; did you mean "pharos validate"?)"},
      {"a prefix", "key", R"(Unknown command "pharos key"; did you mean "pharos keygen"?)"},
      {"capitals", "VERSION",
       R"(Unknown command "pharos VERSION"; did you mean "pharos version"?)"},
      {"a prefix of two", "v", R"(Unknown command "pharos v")"},
      {"nothing is near", "nonsense", R"(Unknown command "pharos nonsense")"},
      {"an option", "-dev",
       R"("-dev" is an option; expected a command after "pharos", followed by its options)"},
  };
  for (const auto& row : kRows) {
    const Outcome got = RunPharos({row.word, "-x"});
    EXPECT_EQ(got.exit_status, 127) << row.shows;
    EXPECT_THAT(got.err, StartsWith(std::string(row.want) + "\n\nUsage: pharos ")) << row.shows;
    EXPECT_EQ(got.out, "") << row.shows;
  }
}

TEST(Complete, FindsWhatTheLastWordMayBecome) {
  const Command kSome[] = {{"snapshot", "Saves", RunSnapshot},
                           {"services", "Registers", RunServices},
                           {"validate", "Checks", RunValidate}};
  const struct {
    std::string_view line;
    std::vector<std::string> want;
  } kRows[] = {
      {"pharos ", {"snapshot", "services", "validate"}},
      {"pharos s", {"snapshot", "services"}},
      {"pharos services de", {"deregister"}},
      {"pharos  services -x deregister -i", {"-id"}},
      {"pharos validate -", {"-config-format", "-quiet"}},
      {"pharos validate --q", {"--quiet"}},
      {"pharos validate /etc", {}},
      {"pharos nonsense ", {"snapshot", "services", "validate"}},
      {"pharos", {}},
      {"", {}},
  };
  for (const auto& row : kRows) EXPECT_EQ(Complete(kSome, row.line), row.want) << row.line;
}

TEST(RunCommandLine, HelpsWhenAsked) {
  for (const std::string_view word : {"-h", "-help", "--help"}) {
    EXPECT_EQ(RunPharos({word}).exit_status, 0);
    EXPECT_THAT(RunPharos({word}).out, StartsWith("Usage: pharos "));
    const Outcome validate = RunPharos({"validate", word});
    EXPECT_EQ(validate.exit_status, 0);
    EXPECT_THAT(validate.out, HasSubstr("  -config-format=<hcl|json>\n     Format of all files"));
  }
}

TEST(RunCommandLine, NamesAnUnknownOption) {
  const Outcome got = RunPharos({"keygen", "-x"});
  EXPECT_EQ(got.exit_status, 1);
  EXPECT_THAT(got.err, StartsWith("flag provided but not defined: -x\nUsage: pharos keygen"));
}

TEST(Keygen, PrintsANewKeyEachTime) {
  const Outcome first = RunPharos({"keygen"}), second = RunPharos({"keygen"});
  EXPECT_EQ(first.exit_status, 0);
  EXPECT_EQ(first.out.size(), 45U);  // 44 characters and the line's end.
  EXPECT_NE(first.out, second.out);
}

TEST(Version, PrintsForPeopleAndForPrograms) {
  const std::string version(kVersion);
  for (const std::string_view word : {"version", "-v", "--version"}) {
    EXPECT_THAT(RunPharos({word}).out, StartsWith("Pharos v" + version + "\nProtocol 2 spoken"));
  }
  const auto parsed = nlohmann::json::parse(RunPharos({"version", "-format=json"}).out);
  EXPECT_EQ(parsed["Version"], version);
  EXPECT_EQ(parsed["RPC"]["Default"], 2);
  EXPECT_EQ(RunPharos({"version", "-format", "xml"}).exit_status, 1);
}

TEST(Validate, WarnsOfFilesThatAreOnlyOnTheAgentsMachine) {
  const std::string identity = R"(cert_file = "/absent/cert" key_file = "/absent/key" )";
  const struct {
    std::string hcl;
    std::string_view file, error;  // One of them.
  } kRows[] = {
      {identity + "ports { https = 8501 }", "key_file /absent/key", ""},
      {identity + R"(server = true verify_incoming = true ca_file = "/absent/ca")",
       "ca_file /absent/ca", ""},
      {identity + R"(ports { https = 8501 } verify_incoming = true ca_path = "/absent/d")",
       "ca_path /absent/d", ""},
      {R"(verify_outgoing = true ca_file = "/absent/ca")", "ca_file /absent/ca", ""},
      {"ports { grpc_tls = 8503 } tls { grpc { " + identity + "} }", "cert_file /absent/cert", ""},
      {R"(recursors = ["tls://192.0.2.1"] dns_config { recursor_ca_file = "/absent/r" })",
       "recursor_ca_file /absent/r", ""},
      {identity + "ports { https = 8501 } verify_incoming_https = true", "",
       "neither ca_file nor ca_path"},
      {identity + "ports { grpc_tls = 8503 } tls { grpc { verify_incoming = true } }", "",
       "ca_file is not"},
      {R"(ports { https = 8501 } cert_file = "/dev/null" key_file = "/dev/null")", "",
       "expected a certificate in PEM"},
  };
  for (const auto& row : kRows) {
    const ConfigFile file(R"(data_dir = "/d" bind_addr = "127.0.0.1" )" + row.hcl);
    const Outcome got = RunPharos({"validate", file.path()});
    EXPECT_EQ(got.exit_status, row.error.empty() ? 0 : 1) << row.hcl << got.err;
    EXPECT_THAT(got.out, HasSubstr(row.file)) << row.hcl;
    EXPECT_THAT(got.err, HasSubstr(row.error)) << row.hcl;
  }
}

TEST(Validate, SaysWhetherAnAgentCouldStart) {
  const ConfigFile good(
      "data_dir = \"/d\" bind_addr = \"127.0.0.1\" "
      "ports { https = 8501 } experiments = [\"new\"]");
  const Outcome valid = RunPharos({"validate", good.path()});
  EXPECT_EQ(valid.exit_status, 0) << valid.err;
  EXPECT_THAT(valid.out, HasSubstr("HTTPS is disabled\n"));
  EXPECT_THAT(valid.out, HasSubstr("have no effect in this version: "));
  EXPECT_THAT(valid.out, testing::EndsWith("Configuration is valid!\n"));
  const Outcome quiet = RunPharos({"validate", "-quiet", good.path()});
  EXPECT_EQ(quiet.exit_status, 0);
  EXPECT_EQ(quiet.out + quiet.err, "");
}

TEST(Validate, SaysWhatIsWrong) {
  const ConfigFile bad("data_dir = \"/tmp\" ui_confg { }");
  const Outcome invalid = RunPharos({"validate", bad.path()});
  EXPECT_EQ(invalid.exit_status, 1);
  EXPECT_EQ(invalid.err, "Config validation failed: " + bad.path() +
                             ":1:19: invalid config key ui_confg; did you mean ui_config?\n");
  const Outcome none = RunPharos({"validate"});
  EXPECT_EQ(none.exit_status, 1);
  EXPECT_EQ(none.err, "Must specify at least one config file or directory\n");
}

}  // namespace
}  // namespace pharos::agent
