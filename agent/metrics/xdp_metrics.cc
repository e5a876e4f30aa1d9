#include "agent/metrics/xdp_metrics.h"

namespace pharos::agent {
namespace {

void CollectXdpInterface(const dns::XdpStatus& status, Families& families) {
  const Labels interface = {{"interface", status.interface}};
  const auto with = [&](const char* label, const char* value) {
    return Labels{interface[0], {label, value}};
  };
  const auto count = [&](const char* name, const char* help, uint64_t value, const Labels& labels) {
    families.Counter(name, help, value, labels);
  };
  for (const char* mode : {dns::kXdpZeroCopy, dns::kXdpCopy, dns::kXdpGeneric, dns::kXdpFallback}) {
    families.Gauge("pharos_dns_xdp_mode", "1 for the mode in use; sockets is the fallback.",
                   status.mode == mode ? 1 : 0, with("mode", mode));
  }
  const char* const queues = "pharos_dns_xdp_queues";
  families.Gauge(queues, "Receive queues, by whether they have an AF_XDP socket.",
                 status.bound_queues, with("state", "bound"));
  families.Gauge(queues, "", static_cast<double>(status.queues) - status.bound_queues,
                 with("state", "unbound"));
  families.Gauge("pharos_dns_xdp_frame_bytes", "Locked memory for frames.", status.frame_bytes,
                 interface);
  count("pharos_dns_xdp_queries_total", "Queries received through AF_XDP.", status.queries,
        interface);
  count("pharos_dns_xdp_responses_total", "Responses sent through AF_XDP.", status.responses,
        interface);
  count("pharos_dns_xdp_large_responses_total",
        "Responses sent through a socket because they may exceed the frame or the path MTU.",
        status.large_responses, interface);
  count("pharos_dns_xdp_send_failed_total", "Responses that the interface dropped.",
        status.send_failed, interface);
  count("pharos_dns_xdp_route_lookups_total", "Lookups of a client's next hop.",
        status.route_lookups, interface);
  for (size_t i = 0; i < status.passed.size(); ++i) {
    count("pharos_dns_xdp_passed_total", "Packets passed to the kernel, by reason.",
          status.passed[i], with("reason", dns::kXdpReasonTexts[i].name));
  }
  const dns::XdpKernelCounts& kernel = status.kernel;
  for (const auto& [event, value] : {std::pair{"rx_dropped", kernel.rx_dropped},
                                     {"rx_ring_full", kernel.rx_ring_full},
                                     {"rx_invalid_descs", kernel.rx_invalid_descs},
                                     {"tx_invalid_descs", kernel.tx_invalid_descs},
                                     {"rx_fill_ring_empty", kernel.rx_fill_ring_empty},
                                     {"tx_ring_empty", kernel.tx_ring_empty}}) {
    count("pharos_dns_xdp_kernel_events_total", "The kernel's XDP_STATISTICS.", value,
          with("event", event));
  }
}

}  // namespace

void CollectXdp(std::span<const dns::XdpStatus> interfaces, Families& families) {
  for (const dns::XdpStatus& status : interfaces) CollectXdpInterface(status, families);
}

}  // namespace pharos::agent
