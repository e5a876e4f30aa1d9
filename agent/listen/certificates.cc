#include "agent/listen/certificates.h"

#include <openssl/bio.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/file.h"
#include "base/log.h"
#include "base/owned.h"
#include "base/times.h"

namespace pharos::agent {
namespace {

constexpr size_t kFileOctetsMax = size_t{4} << 20;
constexpr absl::Duration kDay = absl::Hours(24);
constexpr absl::Duration kNoticeMax = absl::Hours(30 * 24);

absl::Time ToTime(const ASN1_TIME* time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return absl::InfiniteFuture();
  return absl::FromTM(parts, absl::UTCTimeZone());
}

std::string DateOf(absl::Time time) {
  return absl::FormatTime("%Y-%m-%d %H:%M UTC", time, absl::UTCTimeZone());
}

std::string Judge(const X509& certificate, absl::Time now) {
  const absl::Time begin = ToTime(X509_get0_notBefore(&certificate));
  const absl::Time end = ToTime(X509_get0_notAfter(&certificate));
  if (now > end) return absl::StrFormat("expired on %s", DateOf(end));
  if (now < begin) return absl::StrFormat("is not valid before %s", DateOf(begin));
  if (end - now < std::min(kNoticeMax, (end - begin) / 4)) {
    return absl::StrFormat("expires on %s", DateOf(end));
  }
  return "";
}

// Changes whenever the file does; empty when there is none.
std::string StampOf(const std::string& path) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0) return "";
  return absl::StrFormat("%d %d %d %d", file.st_ino, file.st_size, file.st_mtim.tv_sec,
                         file.st_mtim.tv_nsec);
}

}  // namespace

std::vector<CertificateFile> CertificatesOf(const Config& config) {
  std::vector<CertificateFile> files;
  const auto add = [&files](const std::string& part, const TlsSettings& tls, bool shows_ca) {
    const auto add_one = [&](const char* key, const std::string& path, bool authorities) {
      const bool known = std::any_of(files.begin(), files.end(),
                                     [&path](const auto& file) { return file.path == path; });
      if (!path.empty() && !known) files.push_back({part + key, path, authorities});
    };
    if (tls.cert_file.empty() || tls.key_file.empty()) return;
    if (!tls.issued) add_one("cert_file", tls.cert_file, false);
    if (shows_ca) add_one("ca_file", tls.ca_file, true);
  };
  if (config.ports.grpc_tls > 0) add("tls.grpc.", config.grpc.tls, config.grpc.verify_incoming);
  if (config.ports.https > 0) add("tls.https.", config.tls, config.http.verify_incoming);
  add("tls.internal_rpc.", config.cluster.tls,
      config.cluster.verify_incoming || config.cluster.verify_outgoing);
  return files;
}

std::string JudgeCertificates(std::string_view pem, bool authorities, absl::Time now) {
  const OwnedPtr<BIO, BIO_free> input(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  std::string wrong;
  while (true) {
    const OwnedPtr<X509, X509_free> certificate(
        PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr));
    if (certificate == nullptr) break;
    std::string its_wrong = Judge(*certificate, now);
    if (authorities && its_wrong.empty()) return "";
    if (wrong.empty()) wrong = std::move(its_wrong);
  }
  return wrong;
}

CertificateWatch::CertificateWatch(Loop& loop, std::vector<CertificateFile> files)
    : loop_(loop), files_(std::move(files)) {
  loop_.PostAndWait([this] {
    Look();
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    timer_->Every(kInterval, [this] { Look(); });
  });
}

CertificateWatch::~CertificateWatch() {
  loop_.PostAndWait([this] { timer_.reset(); });
}

void CertificateWatch::Set(std::vector<CertificateFile> files) {
  loop_.PostAndWait([&] {
    files_ = std::move(files);
    Look();
  });
}

void CertificateWatch::Look() {
  const MonotonicTime now = MonotonicTime::Now();
  for (const CertificateFile& file : files_) {
    const std::string stamp = StampOf(file.path);
    Seen& seen = seen_[file.path];
    if (seen.stamp == stamp && now - seen.at < kDay) continue;
    seen = {stamp, now};
    const absl::StatusOr<std::string> pem = ReadFile(file.path, kFileOctetsMax);
    if (!pem.ok()) continue;  // Whoever uses it says so.
    const std::string wrong = JudgeCertificates(*pem, file.authorities, WallTime::Now());
    if (wrong.empty()) continue;
    PHAROS_LOG(kWarn, "agent",
               "The certificate in %s (%s) %s; peers reject invalid certificates, so replace it",
               file.path, file.key, wrong);
  }
}

}  // namespace pharos::agent
