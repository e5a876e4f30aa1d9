#include "dns/answer/needed_parts.h"

#include <algorithm>

#include "registry/records/records.h"
#include "registry/snapshot/server_service.h"

namespace pharos::dns {

registry::Topic PartOfSelection(const catalog::v1::PreparedQuery::Selection& selection) {
  const std::string service = registry::LowerCase(selection.service());
  return selection.connect() ? registry::Topic::Connect(service)
                             : registry::Topic::Service(service);
}

registry::Topic PartOf(const AnswerContext& context, const NameQuestion& question) {
  switch (question.form) {
    case NameForm::kNode:
      return registry::Topic::Node(question.name);
    case NameForm::kService:
      return registry::Topic::Service(question.name);
    case NameForm::kConnect:
      return registry::Topic::Connect(question.name);
    case NameForm::kIngress:
      return registry::Topic::Entries();
    case NameForm::kPreparedQuery:
      return context.query_snapshot == nullptr ? registry::Topic::Queries() : registry::Topic();
    case NameForm::kApex:
    case NameForm::kNameServer:
      // First `consul`, which may show that the servers have another name.
      return registry::Topic::Service(registry::ServerServiceName(context.snapshot));
    default:
      return {};
  }
}

bool NeededParts::Lacks(const registry::Topic& part) {
  if (context_.parts == nullptr || part.empty()) return false;
  const std::optional<registry::Freshness> freshness = UsePart(context_, part);
  if (!freshness) {
    missing_ = std::make_unique<NeededPart>(NeededPart{context_.config.datacenter, part});
    return true;
  }
  freshness_ = std::max(freshness_, *freshness);
  return false;
}

bool NeededParts::IsUnavailable(const std::string& datacenter, const registry::Topic& part) const {
  if (context_.unavailable == nullptr) return false;
  const NeededPart wanted{datacenter, part};
  return std::find(context_.unavailable->begin(), context_.unavailable->end(), wanted) !=
         context_.unavailable->end();
}

std::optional<ExtendedError> NeededParts::DoubtAboutDenial() const {
  const registry::Freshness freshness = std::max(context_.freshness, freshness_);
  if (freshness == registry::Freshness::kCatchingUp) return ExtendedError{InfoCode::kNotReady};
  // Our own datacenter's stale catalog is trusted, so that DNS goes on without servers. Another
  // datacenter's is not.
  if (freshness == registry::Freshness::kFresh || context_.home == nullptr ||
      context_.home->config.datacenter == context_.config.datacenter) {
    return std::nullopt;
  }
  return kUnreachable;
}

bool NeededParts::Has(const registry::Topic& part) {
  std::unique_ptr<NeededPart> before = std::move(missing_);
  const bool lacks = Lacks(part);
  missing_ = std::move(before);
  return !lacks && freshness_ != registry::Freshness::kExpired;
}

Handled NeededParts::Request(std::span<const std::string> next_datacenters) {
  Handled handled{.outcome = Outcome::kNeedsPart, .part = std::move(missing_)};
  const registry::Topic& part = handled.part->part;
  for (const std::string& name : next_datacenters) {
    const auto* const known = context_.others->catalogs.Find(name);
    if (known == nullptr || (known->parts != nullptr && known->parts->Find(part) != nullptr))
      continue;
    handled.next_parts.push_back({name, part});
  }
  return handled;
}

}  // namespace pharos::dns
