#include "http/server/access.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "http/server/message.h"

namespace pharos::http {

std::shared_ptr<Access> Access::Everything() {
  static const std::shared_ptr<Access> kEverything(new Access(*acl::Authorizer::Everything()));
  return kEverything;
}

std::shared_ptr<Access> Access::Nothing() {
  static const std::shared_ptr<Access> kNothing(new Access(*acl::Authorizer::Nothing()));
  return kNothing;
}

acl::AccessControl::Result Access::Resolve(const registry::Snapshot& catalog) const {
  if (lookup_.by_digest) {
    return control_->ResolveByDigest(catalog, secret_, clock_->Now(), lookup_.at_least);
  }
  return lookup_.here ? control_->ResolveHere(catalog, secret_, clock_->Now())
                      : control_->Resolve(catalog, secret_, clock_->Now(), lookup_.at_least);
}

absl::Status Access::Refresh(const registry::Snapshot& catalog) {
  if (control_ == nullptr) return absl::OkStatus();
  const acl::AccessControl::Result found = Resolve(catalog);
  const std::shared_ptr<const acl::Authorizer> now = found.value_or(acl::Authorizer::Nothing());
  if (owned_.empty() || (now != owned_.back() && !now->IsLike(*owned_.back()))) {
    owned_.push_back(now);
    ++changes_;
    authorizer_.store(now.get(), std::memory_order_release);
  }
  return found.status();
}

std::vector<Positions> Access::SeenIn(acl::Resource resource, Positions all,
                                      acl::Authorizer::NameAt name_at) const {
  std::vector<Positions> runs = authorizer().AllowedIn(resource, acl::Level::kRead, all, name_at);
  if (all.size() > 0 && runs != std::vector{all}) has_cut_ = true;
  return runs;
}

absl::StatusOr<bool> Access::IsCurrent(const registry::Snapshot& catalog) const {
  if (control_ == nullptr) return true;
  const acl::AccessControl::Result now = Resolve(catalog);
  if (!now.ok()) return now.status();
  return now->get() == &authorizer() || (*now)->IsLike(authorizer());
}

std::string TextOf(const Right& right) {
  switch (right.kind()) {
    case Right::Kind::kNone:
      return "none";
    case Right::Kind::kKnown:
    case Right::Kind::kAny:
      return "a known token";
    case Right::Kind::kResource:
      break;
  }
  return absl::StrCat(std::string(acl::ResourceWord(right.resource())), ":",
                      std::string(acl::LevelWord(right.level())));
}

acl::v1::Author Access::author() const {
  acl::v1::Author author;
  if (!secret_.empty()) author.add_secrets(secret_);
  author.set_default_deny(control_ != nullptr &&
                          std::max(control_->own_policy(), lookup_.at_least) == acl::Policy::kDeny);
  return author;
}

std::string TokenOf(const Request& request) {
  if (const auto given = request.Parameter("token"); given && !given->empty()) {
    return std::string(*given);
  }
  if (const auto given = request.Header("x-consul-token"); given && !given->empty()) {
    return std::string(*given);
  }
  constexpr absl::string_view kBearer = "bearer ";
  const std::string_view header = request.Header("authorization").value_or("");
  const absl::string_view text(header.data(), header.size());
  if (!absl::StartsWithIgnoreCase(text, kBearer)) return {};
  return std::string(absl::StripAsciiWhitespace(text.substr(kBearer.size())));
}

}  // namespace pharos::http
