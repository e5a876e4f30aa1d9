# Simulated clusters; `scripts/sim` runs more of them than the tests do.
sim_lib = static_library('sim',
  'agent.cc', 'clients.cc', 'cluster.cc', 'invariants.cc', 'lease.cc', 'linearizable.cc', 'mistakes.cc', 'operator.cc',
  'real_log.cc', 'server.cc',
  override_options: one_unit, include_directories: source_root, dependencies: [cluster])
sim_dep = declare_dependency(link_with: sim_lib, dependencies: [cluster])
sim = executable('sim', 'sim_main.cc', include_directories: source_root, dependencies: [sim_dep])
test('sim', sim, args: ['--seed', '1', '--runs', '30'], timeout: 120)
sim_test = executable('sim_test', 'linearizable_test.cc', include_directories: source_root,
  dependencies: [sim_dep, gtest, gmock])
test('linearizable', sim_test, protocol: 'gtest')
