executable('dns_bench', 'dns_bench.cc', dependencies: [dns, benchmark])
