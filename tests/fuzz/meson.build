# Every parser of outside bytes: NAME_fuzz.cc with its corpus in corpus/NAME/, and the library the
# parser is in. With -Dfuzz=true each becomes a libFuzzer binary, else a test of its whole corpus.
fs = import('fs')
fuzz_targets = {
  'acl_rules': 'agent',
  'address_template': 'agent',
  'catalog_image': 'cluster',
  'check_reply': 'agent',
  'command': 'registry',
  'config_json': 'agent',
  'consul_file': 'agent',
  'dnssec_grant': 'agent',
  'doh_connection': 'doh',
  'doh_message': 'doh',
  'duration': 'base',
  'filter': 'http',
  'gossip_packet': 'gossip',
  'gossip_stream': 'gossip',
  'hcl': 'agent',
  'grpc_request': 'rpc',
  'http_request': 'http',
  'json_body': 'agent',
  'key_export': 'agent',
  'kubernetes_watch': 'agent',
  'log_entry': 'cluster',
  'log_segment': 'cluster',
  'login': 'agent',
  'message': 'dns',
  'name': 'dns',
  'peer_stream': 'cluster',
  'relay_link': 'cluster',
  'records': 'agent',
  'snapshot_archive': 'http',
  'system_file': 'agent',
  'transfer_request': 'dns',
  'update_reply': 'dns',
  'upstream_reply': 'dns',
  'xdp_frame': 'xdp',
  'xds_request': 'rpc',
}

# What a target has besides.
fuzz_sources = {
  'message': files('message_catalog.cc', 'message_input.cc', 'message_model.cc',
    'message_reply.cc', 'message_world.cc', '../../dns/testing/validator.cc'),
}

replay_main = static_library('replay_main', 'replay_main.cc', dependencies: base)

foreach name, library : fuzz_targets
  source = name + '_fuzz.cc'
  if not fs.exists(source)
    continue
  endif
  sources = [source, fuzz_sources.get(name, [])]
  needed = [get_variable(library)]
  if name == 'message'
    needed += ldns
  endif
  if get_option('fuzz')
    executable(name + '_fuzz', sources, dependencies: needed,
      link_args: '-fsanitize=fuzzer')
  else
    replay = executable(name + '_replay', sources, link_whole: replay_main, override_options: test_unit,
      dependencies: needed)
    test('replay_' + name, replay, args: meson.current_source_dir() / 'corpus' / name)
  endif
endforeach
