// The front end of a build with `-Dxdp=false`.
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/log/fault.h"
#include "dns/xdp/front_end.h"

namespace pharos::dns {
namespace {

constexpr char kLeftOut[] = "this program was built without AF_XDP";

class LeftOutXdp : public XdpFrontEnd {
 public:
  explicit LeftOutXdp(XdpOptions options) : options_(std::move(options)) {}

  void Start(Server&, const CacheOfInterface&) override {
    ReportFault(FaultKind::kXdpUnused, absl::UnimplementedError(kLeftOut));
  }
  std::vector<XdpStatus> Status() override {
    return AllWith(options_, {kLeftOut, "pharos version  # then install a release"});
  }

 private:
  const XdpOptions options_;
};

}  // namespace

std::unique_ptr<XdpFrontEnd> XdpFrontEnd::Create(const XdpOptions& options) {
  return std::make_unique<LeftOutXdp>(options);
}

}  // namespace pharos::dns
