#include "agent/listen/zone_publisher.h"

#include <uv.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/loop.h"
#include "base/loop_mailbox.h"
#include "base/published.h"
#include "base/random.h"
#include "base/subscription.h"
#include "dns/forward/upstream_socket.h"
#include "dns/wire/types.h"
#include "registry/snapshot.h"

namespace pharos::agent {
namespace {

// A change that comes alone is not kept waiting, but for those that come with it.
constexpr absl::Duration kGather = absl::Milliseconds(20);
constexpr absl::Duration kVersionInterval = absl::Seconds(1);
// While the catalog is not known yet, or this server is no leader.
constexpr absl::Duration kLookAgain = absl::Milliseconds(500);
constexpr absl::Duration kLookAnyway = absl::Seconds(5);
constexpr absl::Duration kUpdateTimeout = absl::Seconds(10);
// The most that the SOA record says where the zone is transferred.
constexpr uint32_t kRefreshMaxS = 30;
constexpr uint32_t kRetryMaxS = 10;

// Sends datagrams from one address, and hands on what comes back.
class Datagrams {
 public:
  using Take = std::function<void(const SocketAddress& from, Octets message)>;

  Datagrams(uv_loop_t* loop, const IpAddress& from, Take take)
      : handle_(new Handle{.udp = {}, .take = std::move(take), .buffer = {}}) {
    uv_udp_init(loop, &handle_->udp);
    handle_->udp.data = handle_;
    sockaddr_storage address{};
    SocketAddress{from, 0}.ToSockaddr(address);
    uv_udp_bind(&handle_->udp, reinterpret_cast<const sockaddr*>(&address), 0);
    uv_udp_recv_start(
        &handle_->udp,
        [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
          auto& octets = static_cast<Handle*>(handle->data)->buffer;
          *buffer = uv_buf_init(reinterpret_cast<char*>(octets.data()), octets.size());
        },
        [](uv_udp_t* udp, ssize_t octets, const uv_buf_t* buffer, const sockaddr* from_address,
           unsigned) {
          if (octets <= 0 || from_address == nullptr) return;
          sockaddr_storage storage{};
          std::memcpy(
              &storage, from_address,
              from_address->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
          static_cast<Handle*>(udp->data)->take(
              SocketAddress::FromSockaddr(storage),
              {reinterpret_cast<const uint8_t*>(buffer->base), static_cast<size_t>(octets)});
        });
  }
  ~Datagrams() {
    uv_close(reinterpret_cast<uv_handle_t*>(&handle_->udp),
             [](uv_handle_t* handle) { delete static_cast<Handle*>(handle->data); });
  }
  Datagrams(const Datagrams&) = delete;
  Datagrams& operator=(const Datagrams&) = delete;

  // What cannot be sent is lost, as what is lost on the way is.
  void Send(const SocketAddress& to, std::vector<uint8_t>& message) {
    sockaddr_storage address{};
    to.ToSockaddr(address);
    const uv_buf_t buffer =
        uv_buf_init(reinterpret_cast<char*>(message.data()), static_cast<unsigned>(message.size()));
    uv_udp_try_send(&handle_->udp, &buffer, 1, reinterpret_cast<const sockaddr*>(&address));
  }

 private:
  // libuv needs it until it is closed.
  struct Handle {
    uv_udp_t udp;
    Take take;
    std::array<uint8_t, 4096> buffer;
  };
  Handle* handle_;
};

dns::AnswerConfig ForDomain(const dns::AnswerConfig& answers, const dns::Name& domain) {
  dns::AnswerConfig config = answers;
  config.transfer = nullptr;
  absl::StatusOr<dns::Zone> zone = dns::Zone::Make(domain.ToText(), answers.datacenter);
  if (zone.ok()) config.zones = {*std::move(zone)};
  return config;
}

}  // namespace

// All of it on the thread `zone`, but for what is said to be otherwise.
class ZonePublisher::OnLoop : public dns::UpstreamSocketOwner {
 public:
  // On the main thread, as the destructor.
  OnLoop(ZonePublisher& owner, const ZoneConfig& config, const dns::AnswerConfig& answers)
      : owner_(owner),
        update_(config.update),
        settings_digest_(config.settings_digest),
        loop_("zone") {
    loop_.PostAndWait([&] { Start(config, answers); });
    subscription_ = owner_.catalog_.Subscribe([this, mailbox = mailbox_](const registry::Changes&) {
      if (changed_.exchange(true, std::memory_order_relaxed)) return;
      LoopMailbox::Post(mailbox, [this] { Schedule(); });
    });
  }
  virtual ~OnLoop() {
    subscription_.End();
    loop_.PostAndWait([this] {
      mailbox_->Close();
      version_timer_.reset();
      notify_timer_.reset();
      update_timer_.reset();
      datagrams_.clear();
      exchange_.reset();
    });
    loop_.Stop();
  }

 private:
  void Start(const ZoneConfig& config, const dns::AnswerConfig& answers) {
    mailbox_ = std::make_shared<LoopMailbox>(loop_);
    version_timer_ = std::make_unique<LoopTimer>(loop_.uv());
    notify_timer_ = std::make_unique<LoopTimer>(loop_.uv());
    update_timer_ = std::make_unique<LoopTimer>(loop_.uv());
    if (config.transfer.enabled()) {
      figures_.transferred = true;
      history_ = std::make_unique<dns::ZoneHistory>(answers);
      notifier_ = std::make_unique<dns::Notifier>(answers.zones.front().name,
                                                  config.transfer.notify, SecureRandomU64());
    }
    if (update_.server) {
      figures_.updated = true;
      content_ = std::make_unique<dns::ZoneContent>(ForDomain(answers, update_.domain));
      updater_ = std::make_unique<dns::ZoneUpdater>(update_.zone, update_.domain, update_.key,
                                                    SecureRandomU64());
    }
    Schedule();
  }

  // Some time from now, and at most once a second, there is a new version.
  void Schedule() {
    const absl::Time now = owner_.clock_.Now();
    const absl::Time next = std::max(now + kGather, last_version_ + kVersionInterval);
    version_timer_->Once(std::min(next - now, kVersionInterval), [this] { MakeVersion(); });
  }

  void MakeVersion() {
    const bool may_tell = owner_.may_tell_();
    if (!may_tell) owner_.store_->Withdraw();
    if (!may_tell || owner_.catalog_.knowledge() == cluster::Knowledge::kNothing) {
      version_timer_->Once(kLookAgain, [this] { MakeVersion(); });
      return;
    }
    last_version_ = owner_.clock_.Now();
    changed_.store(false, std::memory_order_relaxed);
    using Catalog = Published<registry::Snapshot>;
    const auto pin =
        std::make_shared<Catalog::Pin>(Catalog::ReadGuard(owner_.catalog_.published()));
    const std::shared_ptr<const registry::Snapshot> snapshot(pin, &**pin);
    if (history_ != nullptr) {
      std::shared_ptr<const dns::ZoneVersion> version = history_->Advance(snapshot);
      if (version != nullptr && !owner_.settings_.HandOut(settings_digest_, newest_ == nullptr)) {
        history_->DistrustLast();
      }
      // It may have been withdrawn meanwhile.
      if (version == nullptr && owner_.store_->serial() == 0) version = newest_;
      if (version != nullptr) {
        newest_ = version;
        figures_.serial = version->serial;
        figures_.records = version->record_count;
        figures_.changes_kept = version->changes.size();
        ++figures_.versions;
        if (owner_.store_->serial() == 0) notifier_->RepeatOnce();
        notifier_->Announce(version->soa_rdata, last_version_);
        owner_.store_->Publish(std::move(version));
        Notify();
      }
    }
    if (content_ != nullptr) {
      updater_->Change(content_->Update(snapshot));
      Update();
    }
    owner_.Tell(figures_);
    // What may be told can change while the catalog does not.
    version_timer_->Once(kLookAnyway, [this] { MakeVersion(); });
  }

  void Notify() {
    const absl::Time now = owner_.clock_.Now();
    for (dns::Notifier::Outgoing& outgoing : notifier_->TakeDue(now)) {
      DatagramsTo(outgoing.to).Send(outgoing.to, outgoing.message);
    }
    TellNotify();
    const absl::Time next = notifier_->next_due();
    if (next == absl::InfiniteFuture()) return notify_timer_->Cancel();
    notify_timer_->Once(std::max(next - now, absl::Milliseconds(1)), [this] { Notify(); });
  }

  void TellNotify() {
    figures_.notify = notifier_->counts();
    owner_.Tell(figures_);
  }

  // Secondaries take the message from the address that they know us by, and from no other.
  Datagrams& DatagramsTo(const SocketAddress& to) {
    IpAddress from = *IpAddress::Parse(to.ip.is_v4() ? "0.0.0.0" : "::");
    for (const SocketAddress& own : owner_.listening_) {
      const bool reaches =
          own.ip.is_v4() == to.ip.is_v4() && own.ip.IsLoopback() == to.ip.IsLoopback();
      if (reaches) {
        from = own.ip;
        break;
      }
    }
    std::unique_ptr<Datagrams>& found = datagrams_[from.ToString()];
    if (found == nullptr) {
      found = std::make_unique<Datagrams>(
          loop_.uv(), from, [this](const SocketAddress& source, Octets message) {
            notifier_->OnMessage(source, message, owner_.clock_.Now());
            if (notifier_->counts().refused > figures_.notify.refused) {
              PHAROS_LOG(kWarn, "agent.zone",
                         "A secondary refuses NOTIFY, so its updates are delayed; configure it to "
                         "accept NOTIFY from this server: secondary=%s",
                         source.ToString());
            }
            TellNotify();
          });
    }
    return *found;
  }

  // The next message to the primary, if this server is the one that writes.
  void Update() {
    const absl::Time now = owner_.clock_.Now();
    const bool writes = owner_.may_tell_() && owner_.catalog_.is_leader() &&
                        owner_.catalog_.knowledge() == cluster::Knowledge::kAll;
    if (!writes) {
      exchange_.reset();
      if (std::exchange(wrote_, false)) updater_->Forget();
      update_timer_->Once(kLookAgain, [this] { Update(); });
      return;
    }
    wrote_ = true;
    if (const std::optional<std::vector<uint8_t>> message = updater_->TakeMessage(now)) {
      exchange_ =
          dns::UpstreamSocket::Open(loop_.uv(), *this, ++exchange_id_, *update_.server, *message);
      if (exchange_ == nullptr) {
        Fail("no socket or no route");
      } else {
        update_timer_->Once(kUpdateTimeout, [this] { Fail("timed out"); });
      }
      return;
    }
    TellUpdate();
    if (exchange_ != nullptr) return;
    const absl::Duration wait = std::min(updater_->next_due() - now, kLookAgain);
    update_timer_->Once(std::max(wait, absl::Milliseconds(1)), [this] { Update(); });
  }

  void TellUpdate() {
    figures_.update = updater_->counts();
    figures_.update_backlog = updater_->backlog();
    owner_.Tell(figures_);
  }

  void Fail(std::string why) {
    exchange_.reset();
    updater_->OnFailure(std::move(why), owner_.clock_.Now());
    LogFailure();
    Update();
  }

  void LogFailure() {
    if (logged_failure_ == updater_->failure()) return;
    logged_failure_ = updater_->failure();
    if (logged_failure_.empty()) {
      PHAROS_LOG(kInfo, "agent.zone", "Zone update recovered: server=%s",
                 update_.server->ToString());
    } else {
      PHAROS_LOG(kWarn, "agent.zone", "Zone update failed, retrying: server=%s reason=\"%s\"",
                 update_.server->ToString(), logged_failure_);
    }
  }

  void OnMessage(uint64_t exchange, const SocketAddress& source, MutableOctets message) override {
    static_cast<void>(source);
    if (exchange != exchange_id_) return;
    const uint64_t refused = updater_->counts().refused_records;
    const absl::Time now = owner_.clock_.Now();
    updater_->OnReply(message, now);
    if (updater_->counts().refused_records > refused && now >= refusal_logged_ + absl::Minutes(1)) {
      refusal_logged_ = now;
      PHAROS_LOG(kWarn, "agent.zone",
                 "The primary refused a record, skipping it; see the primary's log for the reason "
                 "(check-names, key policy or a limit): server=%s %s refused_before=%d",
                 update_.server->ToString(), updater_->last_refusal(), refused);
    }
    LogFailure();
    // Not from within the socket's own call.
    LoopMailbox::Post(mailbox_, [this] {
      exchange_.reset();
      Update();
    });
  }
  void OnError(uint64_t exchange) override {
    if (exchange == exchange_id_) Fail("the connection was refused or lost");
  }
  void OnClosed() override {}
  MutableOctets ReadBuffer() override { return read_buffer_; }

  ZonePublisher& owner_;
  const ZoneUpdateConfig update_;
  const std::string settings_digest_;
  ZoneFigures figures_;
  std::atomic<bool> changed_{false};  // Set on the catalog's thread.
  std::shared_ptr<LoopMailbox> mailbox_;
  Subscription subscription_;
  absl::Time last_version_ = absl::InfinitePast();
  std::unique_ptr<LoopTimer> version_timer_, notify_timer_, update_timer_;
  std::shared_ptr<const dns::ZoneVersion> newest_;
  std::unique_ptr<dns::ZoneHistory> history_;                    // Null: nobody transfers.
  std::unique_ptr<dns::Notifier> notifier_;                      // As well.
  std::map<std::string, std::unique_ptr<Datagrams>> datagrams_;  // By the address they leave from.
  std::unique_ptr<dns::ZoneContent> content_;                    // Null: no primary is written to.
  std::unique_ptr<dns::ZoneUpdater> updater_;                    // As well.
  bool wrote_ = false;
  std::string logged_failure_;
  absl::Time refusal_logged_ = absl::InfinitePast();
  dns::UpstreamSocket::Owned exchange_;
  uint64_t exchange_id_ = 0;
  std::vector<uint8_t> read_buffer_ = std::vector<uint8_t>(size_t{64} * 1024);
  // Ends before the rest, which its last callbacks use.
  Loop loop_;
};

ZonePublisher::ZonePublisher(cluster::CatalogAccess& catalog, const Clock& clock,
                             const std::string& data_dir, std::vector<SocketAddress> listening,
                             std::function<bool()> may_tell)
    : catalog_(catalog),
      clock_(clock),
      listening_(std::move(listening)),
      may_tell_(std::move(may_tell)),
      store_(std::make_shared<dns::ZoneStore>()),
      settings_(data_dir) {}

ZonePublisher::~ZonePublisher() = default;

void ZonePublisher::Set(const ZoneConfig& config, dns::AnswerConfig& answers) {
  on_loop_.reset();
  Tell({});
  if (config.transfer.enabled()) {
    answers.transfer = std::make_shared<const dns::TransferConfig>(dns::TransferConfig{
        .allow = config.transfer.allow, .keys = config.transfer.keys, .store = store_});
    answers.transfer_serial = [store = store_] { return store->serial(); };
    // Secondaries that missed a NOTIFY are not to be wrong for an hour.
    answers.soa.refresh_s = std::min(answers.soa.refresh_s, kRefreshMaxS);
    answers.soa.retry_s = std::min(answers.soa.retry_s, kRetryMaxS);
  }
  if (!config.transfer.enabled() && !config.update.server) return;
  on_loop_ = std::make_unique<OnLoop>(*this, config, answers);
}

ZoneFigures ZonePublisher::figures() const {
  const std::lock_guard lock(mutex_);
  return figures_;
}

void ZonePublisher::Tell(const ZoneFigures& figures) {
  const std::lock_guard lock(mutex_);
  figures_ = figures;
}

}  // namespace pharos::agent
