"""The files of tests/e2e that form the stage `slow`. Each takes about 15 s of CPU time or more, or waits for a minute.

The basic tests of Raft, client agents and gRPC stay in `e2e`, although they take as long.
"""
NAMES = {
    "acl/expiry_test",
    "acl/secure_test",
    "agent/damaged_files_test",
    "cli/broken_clusters_test",
    "cli/import_test",
    "cli/import_follow_test",
    "cli/import_report_test",
    "cli/import_safety_test",
    "cluster/catching_up_test",
    "cluster/damaged_log_test",
    "dns/dnssec_answers_test",
    "dns/dnssec_keys_test",
    "dns/dnssec_rollover_test",
    "dns/encrypted_test",
    "dns/zone_datacenters_test",
    "dns/zone_transfer_test",
    "docs/datacenters_guide_test",
    "docs/recovery_guide_test",
    "docs/security_guide_test",
    "docs/servers_guide_test",
    "docs/upgrades_guide_test",
    "grpc/grpc_service_example_test",
    "grpc/libraries_test",
    "grpc/library_install_test",
    "grpc/library_servers_test",
    "kv/snapshot_test",
    "monitoring/alerts_test",
    "monitoring/rules_test",
}
