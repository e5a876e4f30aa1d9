#include "cluster/gossip/pool.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "base/threads/poll_readable.h"
#include "cluster/gossip/keyring_file.h"

namespace pharos::gossip {
namespace {

constexpr int kReceiveBuffer = 2 << 20;
// Datagrams in one turn of the loop; then timers and streams get theirs.
constexpr int kPacketsATurn = 512;
constexpr absl::Duration kRefusedEvery = absl::Seconds(10);
constexpr absl::Duration kReportEvery = absl::Seconds(1);
// Failed members and the addresses of retry_join are tried again more often than this.
constexpr absl::Duration kOtherKeyRemembered = absl::Minutes(10);
constexpr size_t kFaultsNamedMax = 16;
constexpr absl::Duration kSnapshotEvery = absl::Milliseconds(300);

const char* EventName(MemberEvent::Kind kind) {
  switch (kind) {
    case MemberEvent::Kind::kJoin:
      return "EventMemberJoin";
    case MemberEvent::Kind::kUpdate:
      return "EventMemberUpdate";
    case MemberEvent::Kind::kLeave:
      return "EventMemberLeave";
    case MemberEvent::Kind::kFail:
      return "EventMemberFailed";
    case MemberEvent::Kind::kReap:
      break;
  }
  return "EventMemberReap";
}

// Those kept, or, where their file is damaged, that of the configuration.
absl::StatusOr<LoadedKeyring> LoadKeys(const PoolOptions& options) {
  absl::StatusOr<LoadedKeyring> loaded = LoadKeyring(options.keyring_file, options.encrypt_key);
  if (loaded.ok()) return loaded;
  const absl::Status why = loaded.status();
  ASSIGN_OR_RETURN(LoadedKeyring configured, LoadKeyring({}, options.encrypt_key));
  if (configured.keyring.empty()) {
    // One that nobody has: without any, this agent would say in clear what was secret.
    std::array<uint8_t, 32> key{};
    SecureRandom(key);
    RETURN_IF_ERROR(configured.keyring.Install(std::string(key.begin(), key.end())));
  }
  configured.kept = absl::IsUnavailable(why);  // A file that cannot be read now is not replaced.
  ReportFault({FaultKind::kKeyringDamaged,
               options.encrypt_key.empty() ? "not joining the pool" : "using the configured key"},
              why);
  return configured;
}

}  // namespace

Pool::Pool(Loop& loop, PoolOptions options, PoolEvents events)
    : loop_(loop), options_(std::move(options)), events_(std::move(events)) {}

absl::StatusOr<std::unique_ptr<Pool>> Pool::Start(Loop& loop, PoolOptions options,
                                                  PoolEvents events) {
  std::unique_ptr<Pool> pool(new Pool(loop, std::move(options), std::move(events)));
  RETURN_IF_ERROR(pool->Open());
  return pool;
}

Pool::~Pool() {
  loop_.PostAndWait([this] { CloseAll(); });
}

absl::Status Pool::Open() {
  ASSIGN_OR_RETURN(LoadedKeyring loaded, LoadKeys(options_));
  keyring_ = std::move(loaded.keyring);
  LoadRemovedKeys(options_.removed_keys_file, keyring_);
  keyring_kept_ = loaded.kept;
  ignores_configured_key_ =
      loaded.passes_over_configured && !options_.log_component.ends_with(".wan");
  ReportIgnoredKey();
  if (options_.snapshot_file.is_stored()) {
    snapshot_ = SnapshotFile::Open(options_.snapshot_file, options_.rejoin_after());
  }
  security_ = {.keyring = &keyring_,
               .label = {},
               .verify_incoming = options_.verify_incoming,
               .verify_outgoing = options_.verify_outgoing};
  absl::Status status;
  loop_.PostAndWait([&] {
    status = OpenSockets();
    if (!status.ok()) return;
    StartSerf();
    StartJoins();
  });
  return status;
}

// UDP and TCP on one port; where the kernel picks it, until there is one that is free for both.
absl::Status Pool::OpenSockets() {
  constexpr int kAttempts = 32;
  absl::Status status;
  Socket tcp;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    absl::StatusOr<Socket> udp = OpenListeningSocket(Transport::kUdp, options_.bind, false);
    if (!udp.ok()) return udp.status();
    udp_ = *std::move(udp);
    address_ = BoundAddress(udp_);
    absl::StatusOr<Socket> opened = OpenListeningSocket(Transport::kTcp, address_, false);
    status = opened.status();
    if (opened.ok()) tcp = *std::move(opened);
    if (status.ok() || options_.bind.port != 0) break;
  }
  RETURN_IF_ERROR(status);
  for (int size = kReceiveBuffer; size > 0; size /= 2) {
    if (setsockopt(udp_.fd(), SOL_SOCKET, SO_RCVBUF, &size, sizeof size) == 0) break;
  }
  udp_poll_.Init(this, uv_poll_init, loop_.uv(), udp_.fd());
  PollReadable<Pool, &Pool::OnReadable>(udp_poll_.get());
  const std::string name = "tcp " + address_.ToString();
  RETURN_IF_ERROR(StartListening(tcp, name, SOMAXCONN));
  acceptor_.emplace(loop_.uv(), std::move(tcp), name, SOMAXCONN,
                    [this](Socket accepted, const auto&) { AcceptStream(std::move(accepted)); });
  return absl::OkStatus();
}

void Pool::StartSerf() {
  SerfOptions serf = options_.serf;
  serf.address = options_.advertise;
  if (serf.address.port == 0) serf.address.port = address_.port;
  options_.advertise = serf.address;
  serf.keyring = &keyring_;
  serf.save_keys = [this](const Keyring& keyring, const SerfOptions::KeysSaved& saved) {
    if (keyring.removed() != keyring_.removed())
      SaveRemovedKeys(options_.removed_keys_file, keyring);
    keyring_kept_ = true;
    SaveKeyring(options_.keyring_file, keyring,
                [this, mailbox = mailbox_, saved](absl::Status status) {
                  if (!status.ok()) {
                    status = {status.code(),
                              absl::StrCat("in effect but not stored yet: ", status.message())};
                  }
                  LoopMailbox::Post(mailbox, [this, saved, status] {
                    Run([&](Serf&, MonotonicTime now) { saved(status, now); });
                  });
                });
  };
  serf.overhead_octets = [this] { return security_.overhead_octets(); };
  if (snapshot_ != nullptr) {
    serf.clock = snapshot_->memory().clock;
    serf.event_clock = snapshot_->memory().event_clock;
    serf.query_clock = snapshot_->memory().query_clock;
    if (snapshot_->memory().confirmed_address == serf.address.ToString())
      reached_by_ = snapshot_->memory().reached_by;
  }
  serf_ = std::make_unique<Serf>(std::move(serf), SecureRandomU64(), MonotonicTime::Now());
  timer_ = std::make_unique<LoopTimer>(loop_.uv());
  retry_timer_ = std::make_unique<LoopTimer>(loop_.uv());
  Flush();
}

void Pool::CloseAll() {
  alive_ = false;
  mailbox_->Close();
  if (snapshot_ != nullptr && serf_ != nullptr) FlushSnapshot();
  timer_.reset();
  retry_timer_.reset();
  streams_.clear();
  lookups_.clear();
  udp_poll_.Close();
  acceptor_.reset();
  for (const auto& done : std::exchange(leave_done_, {})) done();
}

Nonce Pool::NewNonce() {
  Nonce nonce;
  SecureRandom(nonce);
  return nonce;
}

bool Pool::IsAllowed(const SocketAddress& from) const {
  return options_.allowed.empty() ||
         std::any_of(options_.allowed.begin(), options_.allowed.end(),
                     [&](const Cidr& cidr) { return cidr.Contains(from.ip); });
}

// Packets.

void Pool::OnReadable() {
  ReadPackets();
  Flush();
}

void Pool::ReadPackets() {
  static thread_local std::array<uint8_t, 64 << 10> buffer;
  for (int i = 0; i < kPacketsATurn; ++i) {
    sockaddr_storage from{};
    socklen_t size = sizeof from;
    const ssize_t count = recvfrom(udp_.fd(), buffer.data(), buffer.size(), MSG_DONTWAIT,
                                   reinterpret_cast<sockaddr*>(&from), &size);
    if (count < 0) return;
    ReadPacket(SocketAddress::FromSockaddr(from), Octets(buffer).first(static_cast<size_t>(count)),
               MonotonicTime::Now());
  }
}

void Pool::ReadPacket(const SocketAddress& from, Octets datagram, MonotonicTime now) {
  ++counters_.packets_in;
  counters_.octets_in += datagram.size();
  if (!IsAllowed(from)) {
    return LogRefused("packet", from,
                      absl::PermissionDeniedError("the source network is not allowed"));
  }
  const absl::StatusOr<std::string> packet = OpenPacket(datagram, security_);
  if (!packet.ok()) return LogRefused("packet", from, packet.status());
  if (serf_->Receive(from, AsOctets(*packet), now)) return;
  LogRefused("packet", from,
             absl::PermissionDeniedError("the sender is not a known member of this pool; it may be "
                                         "a Consul agent that knew this address"));
}

void Pool::SendPacket(const gossip::SendPacket& packet) {
  const std::string datagram =
      SealPacket(AsOctets(packet.message), packet.with_crc, NewNonce(), security_);
  sockaddr_storage to;
  const socklen_t size = packet.to.ToSockaddr(to);
  const ssize_t sent = sendto(udp_.fd(), datagram.data(), datagram.size(), MSG_DONTWAIT,
                              reinterpret_cast<const sockaddr*>(&to), size);
  if (sent < 0) {
    ++counters_.packets_unsent;
    return;
  }
  ++counters_.packets_out;
  counters_.octets_out += datagram.size();
}

// Time.

void Pool::OnTimer() {
  const MonotonicTime due = timer_at_;
  timer_at_ = MonotonicTime::InfiniteFuture();
  counters_.lag = std::max(absl::ZeroDuration(), MonotonicTime::Now() - due);
  // What came in the meantime is heard before anybody is accused of silence.
  ReadPackets();
  serf_->Tick(MonotonicTime::Now());
  Flush();
  LogHeldBack();
  ReportFaults(MonotonicTime::Now());
}

void Pool::ReportIgnoredKey() {
  if (!ignores_configured_key_) return;
  ignores_configured_key_ =
      keyring_.empty() || keyring_.keys().front() != ParseKey(options_.encrypt_key).value_or("");
  ReportFault(FaultKind::kEncryptIgnored,
              ignores_configured_key_
                  ? absl::FailedPreconditionError(absl::StrFormat(
                        "the keyring in %s has another primary key. After a rotation, put the key "
                        "of `pharos keyring -list-primary` in encrypt, and run `pharos reload "
                        "-restart`. To change the key, run `pharos keyring` with -install, -use "
                        "and -remove",
                        options_.keyring_file.path()))
                  : absl::OkStatus());
}

void Pool::ReportFaults(MonotonicTime now) {
  if (now - reported_at_ < kReportEvery) return;
  reported_at_ = now;
  ReportIgnoredKey();
  const bool is_wan = options_.log_component.ends_with(".wan");
  const std::string where = is_wan ? " in the WAN pool" : "";
  const auto report = [](const Fault& fault, const std::vector<std::string>& details) {
    ReportFault(fault, details.empty()
                           ? absl::OkStatus()
                           : absl::FailedPreconditionError(absl::StrJoin(details, "; ")));
  };
  std::vector<std::string> details;
  for (const auto& [name, other] : serf_->NameConflicts(now)) {
    if (details.size() == kFaultsNamedMax) break;
    details.push_back(absl::StrFormat("%s at %s and at %s", name,
                                      serf_->members().at(name).address.ToString(),
                                      other.ToString()));
  }
  report({FaultKind::kDuplicateName, where}, details);

  details.clear();
  for (const Member* const twin : serf_->Twins()) {
    if (details.size() == kFaultsNamedMax) break;
    details.push_back(absl::StrFormat("%s at %s and %s at %s", serf_->self().name,
                                      serf_->self().address.ToString(), twin->name,
                                      twin->address.ToString()));
  }
  report({FaultKind::kDuplicateId, where}, details);

  details.clear();
  std::erase_if(other_keys_,
                [&](const auto& each) { return now - each.second > kOtherKeyRemembered; });
  for (const auto& [address, since] : other_keys_) {
    const auto member = std::ranges::find_if(serf_->members(), [&at = address](const auto& each) {
      return each.second.address.ToString() == at;
    });
    if (member == serf_->members().end()) {
      details.push_back(absl::StrCat("the agent at ", address, " uses another key (encrypt)"));
    } else if (member->second.status == MemberStatus::kFailed) {
      details.push_back(
          absl::StrCat(member->first, " at ", address, " uses another key (encrypt)"));
    }
  }
  report(is_wan ? FaultKind::kWanKeysDiffer : FaultKind::kLanKeysDiffer, details);
}

void Pool::Flush() {
  if (serf_ == nullptr) return;
  SerfOutputs outputs = serf_->TakeOutputs();
  for (const gossip::SendPacket& packet : outputs.swim.packets) SendPacket(packet);
  for (const Dial& dial : outputs.swim.dials) OpenStream(dial);
  LogNotes(outputs.swim.notes);
  for (const std::string& name : outputs.swim.reached_by) NoteReachedBy(name);
  HandleEvents(outputs);
  if (snapshot_ != nullptr && MonotonicTime::Now() - snapshot_flushed_at_ >= kSnapshotEvery)
    FlushSnapshot();
  if (serf_->has_left() && !left_) {
    left_ = true;
    for (const auto& done : std::exchange(leave_done_, {})) done();
  }
  serf_->PauseIfIdle(MonotonicTime::Now());
  const MonotonicTime next = serf_->next_deadline();
  if (next == timer_at_) return;
  timer_at_ = next;
  // libuv rounds down both its clock and the delay. A timer that is early costs a second wake-up.
  timer_->Once(std::max(absl::ZeroDuration(), next - MonotonicTime::Now()) + absl::Milliseconds(2),
               [this] { OnTimer(); });
}

// Streams.

namespace {

// The most that incoming streams hold together, and that one message is decompressed to. It depends
// on the size of the budget but not on its free room, so that other work cannot stop gossip. Half,
// because buffers grow by doubling.
size_t StreamBytesMax() { return MemoryBudget::Shared().LargestShare() / 2; }

}  // namespace

void Pool::OpenStream(const Dial& dial) {
  const uint64_t id = next_stream_++;
  ++counters_.streams_out;
  Stream& stream = streams_[id];
  stream.dial = dial.id;
  stream.socket = std::make_unique<StreamSocket>(loop_.uv());
  stream.reader =
      std::make_unique<StreamReader>(StreamSide::kAcceptor, security_, StreamBytesMax());
  stream.socket->on_read = [this, id, to = dial.to](absl::StatusOr<Octets> octets) {
    const auto found = streams_.find(id);
    if (found == streams_.end()) return;
    absl::StatusOr<std::string> answer;
    if (!octets.ok()) {
      answer = octets.status();
      // Who joins knows whom it has asked.
      if (!joins_.contains(found->second.dial)) {
        answer = absl::Status(
            octets.status().code(),
            absl::StrCat("address=", to.ToString(), ": ", std::string(octets.status().message())));
      }
    } else {
      counters_.stream_octets_in += octets->size();
      const absl::StatusOr<bool> whole = found->second.reader->Feed(*octets);
      if (whole.ok() && !*whole) return;
      if (whole.ok()) {
        answer = found->second.reader->message();
      } else {
        answer = whole.status();
      }
    }
    const uint64_t dialled = found->second.dial;
    other_keys_.erase(to.ToString());
    if (absl::IsUnauthenticated(answer.status()) && other_keys_.size() < kFaultsNamedMax) {
      other_keys_[to.ToString()] = MonotonicTime::Now();
    }
    CloseStream(id);
    serf_->OnStreamAnswer(dialled, answer, MonotonicTime::Now());
    Flush();
  };
  stream.socket->SetDeadline(dial.timeout);
  std::string request =
      SealStream(AsOctets(dial.request), StreamSide::kDialler, NewNonce(), security_);
  counters_.stream_octets_out += request.size();
  stream.socket->Connect(dial.to, std::move(request));
}

void Pool::AcceptStream(Socket accepted) {
  auto socket = std::make_unique<StreamSocket>(loop_.uv());
  if (!socket->Adopt(std::move(accepted)).ok()) return;
  if (incoming_ >= kStreamsMax) {
    ++counters_.streams_refused;
    return;
  }
  ++incoming_;
  ++counters_.streams_in;
  const uint64_t id = next_stream_++;
  Stream& stream = streams_[id];
  stream.incoming = true;
  stream.socket = std::move(socket);
  stream.reader = std::make_unique<StreamReader>(StreamSide::kDialler, security_, StreamBytesMax());
  stream.socket->on_read = [this, id](const absl::StatusOr<Octets>& octets) {
    const auto found = streams_.find(id);
    if (found == streams_.end()) return;
    if (!octets.ok() || found->second.reader == nullptr) return CloseStream(id);
    AnswerStream(id, *found->second.reader, octets);
  };
  stream.socket->SetDeadline(options_.serf.profile.tcp_timeout);
  stream.socket->Read();
}

bool Pool::HoldForStream(uint64_t id, size_t bytes) {
  streams_.at(id).octets += bytes;
  incoming_octets_ += bytes;
  for (const size_t most = StreamBytesMax(); incoming_octets_ > most; ++counters_.streams_refused) {
    const auto octets_of = [](const auto& entry) { return entry.second.octets; };
    CloseStream(std::ranges::max_element(streams_, {}, octets_of)->first);
  }
  incoming_share_.ForceResize(incoming_octets_);
  return streams_.contains(id);
}

void Pool::AnswerStream(uint64_t id, StreamReader& reader, absl::StatusOr<Octets> octets) {
  Stream& stream = streams_.at(id);
  counters_.stream_octets_in += octets->size();
  if (!HoldForStream(id, octets->size())) return;
  const absl::StatusOr<bool> whole = reader.Feed(*octets);
  if (whole.ok() && !*whole) return;
  absl::StatusOr<std::string> answer;
  if (whole.ok()) {
    answer = serf_->ReceiveStream(AsOctets(reader.message()), MonotonicTime::Now());
  } else {
    answer = whole.status();
  }
  if (!answer.ok()) {
    LogRefused("stream", stream.socket->peer(), answer.status());
    answer = EncodeMessage(MessageType::kError,
                           StreamError{.error = std::string(answer.status().message())});
  }
  stream.reader.reset();
  if (answer->empty()) {
    CloseStream(id);
  } else {
    std::string sealed =
        SealStream(AsOctets(*answer), StreamSide::kAcceptor, NewNonce(), security_);
    if (HoldForStream(id, sealed.size())) {
      counters_.stream_octets_out += sealed.size();
      stream.socket->Write(std::move(sealed), [this, id] { CloseStream(id); });
    }
  }
  Flush();
}

void Pool::CloseStream(uint64_t id) {
  const auto found = streams_.find(id);
  if (found == streams_.end()) return;
  if (found->second.incoming) {
    --incoming_;
    incoming_octets_ -= found->second.octets;
    incoming_share_.ForceResize(incoming_octets_);
  }
  streams_.erase(found);
}

// Events.

void Pool::HandleEvents(SerfOutputs& outputs) {
  const SocketAddress own = options_.advertise;
  for (const MemberEvent& event : outputs.members) {
    if (event.member.status != MemberStatus::kNone) LogMember(event);
    if (event.kind == MemberEvent::Kind::kJoin) other_keys_.erase(event.member.address.ToString());
    if (event.kind == MemberEvent::Kind::kJoin && event.member.name != options_.serf.name) {
      KeepKeyring();
    }
    if (snapshot_ != nullptr && event.member.name != options_.serf.name) {
      const bool here =
          event.kind == MemberEvent::Kind::kJoin || event.kind == MemberEvent::Kind::kUpdate;
      if (here) {
        snapshot_->SetAlive(event.member.name, event.member.address.ToString());
      } else if (event.kind != MemberEvent::Kind::kFail || options_.has_join_addresses() ||
                 !options_.is_needed(event.member)) {
        snapshot_->SetGone(event.member.name);
      }
    }
    events_.member(event);
  }
  for (const UserEvent& event : outputs.events) events_.user_event(event);
  for (const auto& [exchange, status] : outputs.joins) {
    const auto found = joins_.find(exchange);
    if (found == joins_.end()) continue;
    const auto done = std::move(found->second);
    joins_.erase(found);
    done(status);
  }
  if (outputs.lost_name) {
    events_.failed(absl::AlreadyExistsError(absl::StrFormat(
        "the name \"%s\" belongs to another node according to most members; this node is %s",
        options_.serf.name, own.ToString())));
  }
}

void Pool::KeepKeyring() {
  if (keyring_kept_ || keyring_.empty() || !options_.keyring_file.is_stored()) return;
  SaveKeyring(options_.keyring_file, keyring_);
  keyring_kept_ = true;
}

void Pool::LogMember(const MemberEvent& event) {
  if (!lines_.MayWrite(MonotonicTime::Now(), EventName(event.kind))) return;
  PHAROS_LOG(kInfo, options_.log_component, "%s: %s %s", EventName(event.kind), event.member.name,
             event.member.address.ip.ToString());
}

void Pool::LogNotes(const std::vector<Note>& notes) {
  for (const Note& note : notes) {
    if (!LogEnabled(note.level) || !lines_.MayWrite(MonotonicTime::Now(), "other")) continue;
    WriteLog(note.level, options_.log_component, note.text);
  }
}

// What was held back, once that second is over.
void Pool::LogHeldBack() {
  const std::map<std::string, int> held_back = lines_.TakeHeldBack(MonotonicTime::Now());
  if (held_back.empty()) return;
  PHAROS_LOG(kInfo, options_.log_component, "Log lines suppressed in one second, by kind: %s",
             absl::StrJoin(held_back, " ", absl::PairFormatter("=")));
}

void Pool::LogRefused(std::string_view what, const SocketAddress& from, const absl::Status& why) {
  ++counters_.packets_refused;
  const MonotonicTime now = MonotonicTime::Now();
  if (now - refused_logged_ < kRefusedEvery) {
    ++refused_since_;
    return;
  }
  PHAROS_LOG(kWarn, options_.log_component, "Refused a %s: from=%s others_since=%d: %s", what,
             from.ToString(), refused_since_, std::string(why.message()));
  refused_logged_ = now;
  refused_since_ = 0;
}

void Pool::FlushSnapshot() {
  snapshot_flushed_at_ = MonotonicTime::Now();
  if (!serf_->leaving()) {
    snapshot_->SetClocks(serf_->clock(), serf_->event_clock(), serf_->query_clock());
  }
  if (!reached_by_.empty())
    snapshot_->SetConfirmedAddress(serf_->self().address.ToString(), reached_by_);
  snapshot_->Flush();
}

bool Pool::was_reached_by_unknown() const {
  return reached_by_.empty() && snapshot_ != nullptr &&
         snapshot_->memory().confirmed_address == serf_->self().address.ToString();
}

void Pool::NoteReachedBy(const std::string& name) {
  const auto& members = serf_->members();
  const auto member = members.find(name);
  if (member == members.end() || !options_.is_needed(member->second)) return;
  std::erase_if(reached_by_, [&](const std::string& each) { return !members.contains(each); });
  reached_by_.insert(name);
}

void Pool::Run(const std::function<void(Serf& serf, MonotonicTime now)>& work) {
  CHECK(loop_.IsOwner());
  work(*serf_, MonotonicTime::Now());
  Flush();
}

void Pool::SetTag(const std::string& name, const std::string& value) {
  if (left_ || serf_->leaving() || serf_->self().Tag(name) == value) return;
  Tags tags = serf_->self().tags;
  tags[name] = value;
  if (serf_->SetTags(std::move(tags), MonotonicTime::Now()).ok()) Flush();
}

void Pool::Leave(LeaveReason reason, std::function<void()> done) {
  if (left_) return done();
  leave_done_.push_back(std::move(done));
  if (snapshot_ != nullptr && !serf_->leaving()) {
    snapshot_->SetLeft(reason);
    FlushSnapshot();
  }
  retry_timer_->Cancel();
  serf_->Leave(MonotonicTime::Now());
  Flush();
}

}  // namespace pharos::gossip
