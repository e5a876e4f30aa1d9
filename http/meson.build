# Debian 12 has llhttp only as C sources (package node-llhttp).
llhttp = dependency('libllhttp', required: false, include_type: 'system')
if not llhttp.found()
  llhttp_sources = '/usr/share/llhttp'
  llhttp_include = include_directories('/usr/share/include/llhttp', is_system: true)
  llhttp_lib = static_library('llhttp',
    llhttp_sources / 'api.c', llhttp_sources / 'http.c', llhttp_sources / 'llhttp.c',
    c_args: '-w', include_directories: llhttp_include)
  llhttp = declare_dependency(link_with: llhttp_lib, include_directories: llhttp_include)
endif

# The web interface: made by Node from ui/, or nothing.
if get_option('ui')
  ui_files = custom_target('ui_files',
    input: meson.project_source_root() / 'ui/build.mjs', output: 'ui_files.cc', depfile: 'ui_files.d',
    # Another build, or ui/lint, may be replacing ui/node_modules.
    command: [find_program('flock'), meson.project_source_root() / 'ui', find_program('node'), '@INPUT@', '@OUTPUT@', '@DEPFILE@'])
else
  ui_files = files('ui/no_files.cc')
endif

http_lib = static_library('http',
  'api/api.cc',
  'api/catalog_read.cc',
  'api/forward.cc',
  'api/near.cc',
  'api/open_requests.cc',
  'api/read_options.cc',
  'api/service_query_counts.cc',
  'api/snapshot_transfer.cc',
  'api/watchers.cc',
  'filter/record_schemas.cc',
  'json/catalog_write.cc',
  'json/check_body.cc',
  'json/mesh_body.cc',
  'json/query_body.cc',
  'json/read_shape.cc',
  'json/shapes.cc',
  'routes/catalog_routes.cc',
  'routes/config_entry_routes.cc',
  'routes/health_routes.cc',
  'routes/operator_routes.cc',
  'routes/query_routes.cc',
  'routes/snapshot_archive.cc',
  'routes/snapshot_routes.cc',
  'routes/status_routes.cc',
  'server/access.cc',
  'server/connection.cc',
  'server/errors.cc',
  'server/message.cc',
  'server/origin.cc',
  'server/request_parser.cc',
  'server/response_writer.cc',
  'server/router.cc',
  'server/server.cc',
  'server/server_thread.cc',
  'server/tenancy.cc',
  'server/unix_socket.cc',
  'ui/change_rows.cc',
  'ui/found.cc',
  'ui/history.cc',
  'ui/history_keeper.cc',
  'ui/in_dns.cc',
  'ui/instance_rows.cc',
  'ui/node_rows.cc',
  'ui/output_groups.cc',
  'ui/pages.cc',
  'ui/paging.cc',
  'ui/problems.cc',
  'ui/routes.cc',
  'ui/row_parts.cc',
  'ui/service_rows.cc',
  'ui/words.cc',
  'api/response_cache.cc',
  'api/key_options.cc',
  'api/key_requests.cc',
  'api/key_watchers.cc',
  'api/read_response.cc',
  'json/key_shapes.cc',
  'json/session_body.cc',
  'json/transaction_body.cc',
  'routes/kv_routes.cc',
  'routes/session_routes.cc',
  'routes/txn_routes.cc',
  'server/unsupported.cc',
  'server/narrowing.cc',
  'json/ports_body.cc',
  'json/service_body.cc',
  'api/token_lookup.cc',
  'api/large_reads.cc',
  'api/shared_results.cc',
  'server/pool_tasks.cc',
  'routes/summary_routes.cc',
  ui_files,
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [base, registry, dns, cluster, llhttp, openssl, zlib, json, re2])
http = declare_dependency(link_with: http_lib,
  dependencies: [base, registry, dns, cluster, llhttp, openssl, re2])

doh_lib = static_library('doh',
  'doh/doh_http1.cc',
  'doh/doh_http2.cc',
  'doh/doh_message.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [http, nghttp2])
doh = declare_dependency(link_with: doh_lib, dependencies: [http, nghttp2])

doh_test = executable('doh_test',
  'doh/doh_framing_test.cc',
  'doh/doh_message_test.cc',
  override_options: test_unit,
  dependencies: [doh, gtest, gmock])
test('doh', doh_test, protocol: 'gtest')

http_test = executable('http_test',
  'api/forward_test.cc',
  'api/large_reads_test.cc',
  'api/near_test.cc',
  'api/read_options_test.cc',
  'api/service_query_counts_test.cc',
  'api/response_cache_test.cc',
  'api/watchers_test.cc',
  'filter/filter_test.cc',
  'filter/parse_test.cc',
  'filter/record_schemas_test.cc',
  'json/catalog_write_test.cc',
  'routes/snapshot_archive_test.cc',
  'server/access_test.cc',
  'server/message_test.cc',
  'server/origin_test.cc',
  'server/request_parser_test.cc',
  'server/router_test.cc',
  'ui/history_keeper_test.cc',
  'ui/history_test.cc',
  'ui/output_groups_test.cc',
  'ui/pages_test.cc',
  'ui/rows_test.cc',
  'ui/words_test.cc',
  override_options: test_unit,
  dependencies: [http, gtest, gmock, json, openssl, zlib])
test('http', http_test, protocol: 'gtest')
