#include "dns/transport/encryption.h"

#include <utility>

namespace pharos::dns {
namespace {

// What a waiting step takes beside the bytes that were received.
constexpr size_t kHandshakeStepBytes = 512;

void RunHandshakeStep(TlsSource& certificates, const TlsRole& role, HandshakeStep& step) {
  if (step.tls == nullptr) {
    // This may read files.
    const absl::StatusOr<TlsContext> context = certificates.ContextFor(role);
    if (!context.ok()) return;
    step.tls = std::make_unique<TlsStream>(*context);
  }
  step.open = step.tls->Receive(step.received, step.plain);
}

}  // namespace

Transport EncryptionOptions::StreamTransportAt(uint16_t port) const {
  if (port != 0 && port == tls_port) return Transport::kTls;
  return port != 0 && port == https_port ? Transport::kHttps : Transport::kTcp;
}

TlsRole EncryptionOptions::RoleFor(Transport transport) const {
  return {
      .verify = verify_clients ? TlsRole::Verify::kAlways : TlsRole::Verify::kNever,
      .dns_port = transport == Transport::kTls ? TlsRole::DnsPort::kTls : TlsRole::DnsPort::kHttps};
}

Encryption::Encryption(const std::string& name, Loop& home, EncryptionOptions options)
    : options_(std::move(options)), home_(std::make_shared<LoopMailbox>(home)), thread_(name) {}

Encryption::~Encryption() {
  home_->Close();
  thread_.Stop();
}

bool Encryption::Run(const std::shared_ptr<HandshakeStep>& step, Transport transport,
                     std::function<void()> done) {
  const size_t bytes = step->received.size() + kHandshakeStepBytes;
  if (queued_bytes() + bytes > kQueuedBytesMax) return false;
  queued_bytes_.Add(bytes);
  const auto finish = [this, step, bytes, done = std::move(done)] {
    queued_bytes_.Set(queued_bytes() - bytes);
    if (!step->abandoned) done();
  };
  return thread_.Post([this, step, role = options_.RoleFor(transport), finish] {
    if (!step->abandoned) RunHandshakeStep(*options_.certificates, role, *step);
    LoopMailbox::Post(home_, finish);
  });
}

}  // namespace pharos::dns
