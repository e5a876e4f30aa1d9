// Reports the credentials that have expired or soon will as faults (base/log/fault.h), which the
// log, `status` and `doctor` show, and repeats the warning in the log once a day.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "acl/access_control.h"
#include "agent/expiry/credentials.h"
#include "base/clock.h"
#include "base/log/fault.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/published.h"
#include "dns/answer/names/answer_config.h"

namespace pharos::agent {

class ExpiryWatch {
 public:
  using ReadAnswerConfig = std::function<std::shared_ptr<const dns::AnswerConfig>()>;
  // What is borrowed outlives this. From another thread than the loop's, as is the destructor.
  ExpiryWatch(Loop& loop, const Config& config, const Published<registry::Snapshot>& catalog,
              const acl::AccessControl& access, const Clock& clock, ReadAnswerConfig answers);
  ~ExpiryWatch();
  ExpiryWatch(const ExpiryWatch&) = delete;
  ExpiryWatch& operator=(const ExpiryWatch&) = delete;

  // From another thread than the loop's.
  void Reload(const Config& config);
  // Both on the loop's thread. Look is also called every second.
  void Look();
  const std::vector<Credential>& credentials() const { return credentials_; }

 private:
  struct SeenToken {
    std::string digest;
    Validity validity;
    // A digest that was found not to exist, and since when. Losing the leader keeps that.
    std::string missing = {};
    MonotonicTime missing_since = MonotonicTime::InfiniteFuture();
  };

  struct Files {
    std::vector<PortTls> ports;
    std::string stamp = {};  // Of the files that `certificates` were read from.
    std::vector<Credential> certificates = {};
  };

  // Reads those that have changed. Not on the loop.
  static std::shared_ptr<const Files> ReadFiles(Files files, absl::Time now);
  void ReadFilesLater(absl::Time now);
  void AddCertificates();
  void AddDnssecKeys();
  void AddTokens(const acl::State& state, absl::Time now, Faults& faults);
  void Report(Faults faults);

  Loop& loop_;
  const Published<registry::Snapshot>& catalog_;
  const acl::AccessControl& access_;
  const Clock& clock_;
  const ReadAnswerConfig answers_;
  const bool is_server_;
  const std::optional<Validity> signing_authority_;  // connect.ca_config.root_cert
  const std::shared_ptr<LoopMailbox> mailbox_ = std::make_shared<LoopMailbox>(loop_);

  // Of the loop.
  std::shared_ptr<const Files> files_;
  std::vector<Credential> reviewer_tokens_, credentials_;
  uint64_t acl_index_ = 0;  // At which `reviewer_tokens_` were read.
  // An expired token is soon deleted, and then only this knows why it is gone.
  std::map<acl::OwnToken, SeenToken> seen_tokens_;
  Faults reported_;
  MonotonicTime repeated_at_;
  std::unique_ptr<LoopTimer> timer_;
};

}  // namespace pharos::agent
