#include "rpc/calls/context.h"

#include <thread>
#include <utility>

#include "absl/strings/str_format.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {
namespace {

void FetchRemote(cluster::PartCache& remote, const Subject& subject,
                 cluster::CatalogAccess::StatusDone done) {
  remote.Want(subject.datacenter, subject.topic,
              [&remote, datacenter = subject.datacenter,
               done = std::move(done)](const absl::Status& status) {
                if (status.ok() || absl::IsResourceExhausted(status)) return done(status);
                if (absl::IsNotFound(status) && remote.is_complete())
                  return done(UnknownDatacenter(datacenter));
                done(absl::UnavailableError(absl::StrFormat("cannot reach datacenter \"%s\": %s",
                                                            Excerpt(datacenter),
                                                            std::string(status.message()))));
              });
}

}  // namespace

void WhenThere(const Context& context, std::vector<Subject> subjects,
               cluster::CatalogAccess::StatusDone then) {
  if (subjects.empty()) return then(absl::OkStatus());
  const Subject subject = std::move(subjects.back());
  subjects.pop_back();
  const auto next = [&context, subjects = std::move(subjects),
                     then = std::move(then)](const absl::Status& there) {
    if (!there.ok()) return then(there);
    WhenThere(context, subjects, then);
  };
  const auto done = [mailbox = context.mailbox, caller = std::this_thread::get_id(),
                     next](const absl::Status& there) {
    if (std::this_thread::get_id() == caller) return next(there);
    LoopMailbox::Post(mailbox, [next, there] { next(there); });
  };
  if (subject.is_remote()) return FetchRemote(context.remote, subject, done);
  context.catalog.Fetch({subject.topic}, done);
}

}  // namespace pharos::rpc
