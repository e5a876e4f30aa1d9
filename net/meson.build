net_lib = static_library('net',
  'dialer.cc',
  'host_lookup.cc',
  'netlink_socket.cc',
  'resolver.cc',
  'tls/certificate_authority.cc',
  'tls/certificate_info.cc',
  'tls/issuers.cc',
  'tls/rejections.cc',
  'tls/session_tickets.cc',
  'tls/system_authorities.cc',
  'tls/tls_client.cc',
  'tls/tls_context.cc',
  'tls/tls_server.cc',
  'tls/tls_source.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [base, libnl, openssl])
net = declare_dependency(link_with: net_lib, dependencies: [base, libnl, openssl])

net_http_lib = static_library('net_http',
  'http/curl_multi.cc',
  'http/http_client.cc',
  'http/http_exchange.cc',
  'http/http_redirect.cc',
  'http/http_transfer.cc',
  'http/tls_loader.cc',
  'http/url.cc',
  override_options: one_unit,
  include_directories: source_root,
  dependencies: [net, curl])
net_http = declare_dependency(link_with: net_http_lib, dependencies: [net, curl])

net_grpc_lib = static_library('net_grpc',
  'grpc/arriving_messages.cc',
  'grpc/call_loop.cc',
  'grpc/callback_threads.cc',
  'grpc/first_octet.cc',
  'grpc/grpc_ports.cc',
  'grpc/grpc_tls.cc',
  'grpc/handshake_queue.cc',
  'grpc/monotonic_waits.cc',
  'grpc/open_connections.cc',
  'grpc/plain_credentials.cc',
  override_options: one_unit,
  include_directories: source_root,
  cpp_args: one_file ? ['-DPHAROS_STATIC=1'] : [],
  dependencies: [net, grpc, zlib])
net_grpc_wraps = [
  # grpc/grpc_tls.cc and grpc/monotonic_waits.cc
  '-Wl,--wrap=SSL_new',
  '-Wl,--wrap=syscall',
  # grpc/arriving_messages.cc
  '-Wl,--wrap=_Z19grpc_msg_decompress26grpc_compression_algorithmP17grpc_slice_bufferS1_',
  '-Wl,--wrap=_Z26grpc_transport_init_streamP14grpc_transportP11grpc_streamP20grpc_stream_refcountPKvPN9grpc_core5ArenaE',
  '-Wl,--wrap=_Z29grpc_chttp2_data_parser_parsePvP21grpc_chttp2_transportP18grpc_chttp2_streamRK10grpc_slicei',
  '-Wl,--wrap=_Z29grpc_transport_destroy_streamP14grpc_transportP11grpc_streamP12grpc_closure',
  '-Wl,--wrap=_Z40grpc_deframe_unprocessed_incoming_framesP18grpc_chttp2_streamPlPN9grpc_core11SliceBufferEPj',
  '-Wl,--wrap=_ZN9grpc_core19IsExperimentEnabledEm',
]
net_grpc = declare_dependency(link_with: net_grpc_lib,
  link_args: one_file ? net_grpc_wraps : [],
  dependencies: [net, grpc])

# Apart, as a build for tests must not reach what it looks for: net/discover/request.h.
for_use = get_option('buildtype') in ['release', 'plain', 'minsize']
discover_sources = files(
  'discover/aws.cc',
  'discover/aws_credentials.cc',
  'discover/aws_metadata.cc',
  'discover/aws_settings.cc',
  'discover/command.cc',
  'discover/discover.cc',
  'discover/kubeconfig.cc',
  'discover/kubernetes.cc',
  'discover/request.cc')
discover_options = {'override_options': one_unit, 'include_directories': source_root,
                    'dependencies': [net_http, json, pugixml, yaml]}
discover_lib = static_library('discover', discover_sources,
  cpp_args: '-DPHAROS_LOOPBACK_ONLY=' + (for_use ? '0' : '1'), kwargs: discover_options)
discover_for_tests = discover_lib
if for_use
  discover_for_tests = static_library('discover_for_tests', discover_sources, build_by_default: false,
    cpp_args: '-DPHAROS_LOOPBACK_ONLY=1', kwargs: discover_options)
endif
discover = declare_dependency(link_with: discover_lib, dependencies: [net_http])

net_test = executable('net_test',
  'discover/aws_settings_test.cc',
  'discover/discover_test.cc',
  'grpc/arriving_messages_test.cc',
  'grpc/call_loop_test.cc',
  'grpc/grpc_ports_test.cc',
  'grpc/handshake_queue_test.cc',
  'grpc/open_connections_test.cc',
  'host_lookup_test.cc',
  'http/http_client_test.cc',
  'http/http_redirect_test.cc',
  'http/url_test.cc',
  'tls/certificate_authority_test.cc',
  'tls/issuers_test.cc',
  'tls/session_tickets_test.cc',
  'tls/tls_context_test.cc',
  override_options: test_unit,
  link_with: discover_for_tests,
  dependencies: [net_http, net_grpc, gtest, gmock])
test('net', net_test, protocol: 'gtest')
