// Loads programs.bpf.c for a benchmark program, which ends at the first error.
#pragma once

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <net/if.h>

#include <cstdio>
#include <cstdlib>

#include "bench/xdp/programs_object.h"

namespace pharos::xdp_bench {

inline void Require(bool worked, const char* step) {
  if (worked) return;
  std::perror(step);
  std::exit(1);
}

class Programs {
 public:
  // Attaches the program `attached` to the interface until the process ends.
  Programs(const char* interface, const char* attached)
      : object_(bpf_object__open_mem(kProgramsObject, sizeof kProgramsObject, nullptr)) {
    const auto link_index = static_cast<int>(if_nametoindex(interface));
    Require(link_index != 0, interface);
    Require(object_ != nullptr && bpf_object__load(object_) == 0, "cannot load the BPF programs");
    Require(bpf_link_create(Program(attached), link_index, BPF_XDP, nullptr) >= 0,
            "cannot attach the BPF program");
  }

  int Program(const char* name) const {
    return bpf_program__fd(bpf_object__find_program_by_name(object_, name));
  }
  void Set(const char* map, unsigned key, const void* value) const {
    Require(bpf_map_update_elem(bpf_object__find_map_fd_by_name(object_, map), &key, value, 0) == 0,
            map);
  }
  void Get(const char* map, unsigned key, void* value) const {
    Require(bpf_map_lookup_elem(bpf_object__find_map_fd_by_name(object_, map), &key, value) == 0,
            map);
  }

 private:
  bpf_object* object_;
};

}  // namespace pharos::xdp_bench
