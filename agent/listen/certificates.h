// Certificates that have expired, or soon will: whoever is refused for one looks for the fault on
// their own side, so the agent's log says it first.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/loop.h"
#include "base/times.h"
#include "config/config.h"

namespace pharos::agent {

struct CertificateFile {
  std::string key;   // Of the configuration.
  std::string path;  // PEM.
  // Of authorities one that is valid is enough; of a certificate and those that lead from it to its
  // authority all have to be.
  bool authorities = false;
};

// Those that the configuration has in use, each path once.
std::vector<CertificateFile> CertificatesOf(const Config& config);

// What is wrong with the certificates of a file at `now`, or soon will be (a quarter of its time,
// at most 30 days, before the end): a sentence's end behind the file's name. Empty: nothing, or
// there is no certificate in it.
std::string JudgeCertificates(std::string_view pem, bool authorities, absl::Time now);

// Looks at the files at the start, whenever one has changed, and once a day, and writes what is
// wrong to the log.
class CertificateWatch {
 public:
  static constexpr absl::Duration kInterval = absl::Seconds(5);

  // From another thread than the loop's, as are all calls.
  CertificateWatch(Loop& loop, std::vector<CertificateFile> files);
  ~CertificateWatch();
  CertificateWatch(const CertificateWatch&) = delete;
  CertificateWatch& operator=(const CertificateWatch&) = delete;

  void Set(std::vector<CertificateFile> files);

 private:
  struct Seen {
    std::string stamp;
    MonotonicTime at = MonotonicTime::InfinitePast();
  };

  void Look();

  Loop& loop_;
  // Of the loop.
  std::vector<CertificateFile> files_;
  std::map<std::string, Seen> seen_;  // By path.
  std::unique_ptr<LoopTimer> timer_;
};

}  // namespace pharos::agent
