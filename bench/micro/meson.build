executable('dns_bench', 'dns_bench.cc', dependencies: [dns, benchmark])
executable('registry_bench', 'registry_bench.cc', dependencies: [registry, benchmark])
