/* Names of earlier versions, for programs that were written then. dtt.h includes this file. New programs need nothing here. */
#ifndef DTT_OLD_H
#define DTT_OLD_H

/* The options of a node were a type of their own. */
typedef dtt_config_t dtt_node_config_t;

#define DTT_EVENT_STATE DTT_EVENT_STATE_CHANGED
typedef enum { DTT_HINTS_AUTO = 0, DTT_HINTS_ALL = 1, DTT_HINTS_RELAY_ONLY = 2, DTT_HINTS_OFF = 3 } dtt_address_hints_t;
typedef enum { DTT_RELAYS_DEFAULT = 0, DTT_RELAYS_DISABLED = 1, DTT_RELAYS_CUSTOM = 2 } dtt_relays_t;

#ifdef __cplusplus
extern "C" {
#endif

dtt_status_t dtt_node_config_new(dtt_config_t **out, dtt_error_t **error);
void dtt_node_config_free(dtt_config_t *config);
dtt_status_t dtt_node_config_validate(const dtt_config_t *config, dtt_error_t **error);
dtt_status_t dtt_node_config_set_secret_key(dtt_config_t *config, const uint8_t *key, size_t key_len, dtt_error_t **error);
dtt_status_t dtt_testnet_node_config(const dtt_testnet_t *testnet, dtt_config_t **out, dtt_error_t **error);

/* dtt_config_set sets each of these options by its key. */
#define DTT_OLD_SETTER_(function, type) dtt_status_t function(dtt_config_t *config, type value, dtt_error_t **error);
DTT_OLD_SETTER_(dtt_config_set_dht_base_retry_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_dht_max_retry_jitter_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_dht_put_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_dht_get_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_dht_request_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_no_peers_retry_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_per_peer_join_settle_time_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_join_confirmation_wait_time_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_discovery_poll_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_max_retry_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_address_wait_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_publisher_initial_delay_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_publisher_base_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_publisher_max_jitter_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_initial_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_base_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_max_jitter_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_overlap_merge_initial_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_overlap_merge_base_interval_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_overlap_merge_max_jitter_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_join_peer_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_broadcast_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_broadcast_neighbors_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_node_config_set_shutdown_timeout_ms, uint64_t)
DTT_OLD_SETTER_(dtt_config_set_dht_retries, size_t)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_max_records, size_t)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_min_neighbors, size_t)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_max_join_peers, size_t)
DTT_OLD_SETTER_(dtt_config_set_overlap_merge_max_join_peers, size_t)
DTT_OLD_SETTER_(dtt_config_set_max_join_peer_count, size_t)
DTT_OLD_SETTER_(dtt_config_set_event_capacity, size_t)
DTT_OLD_SETTER_(dtt_node_config_set_max_message_size, size_t)
DTT_OLD_SETTER_(dtt_config_set_dht_server_mode, bool)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_publish_record_on_startup, bool)
DTT_OLD_SETTER_(dtt_config_set_bootstrap_check_older_records_first, bool)
DTT_OLD_SETTER_(dtt_config_set_publisher_enabled, bool)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_enabled, bool)
DTT_OLD_SETTER_(dtt_config_set_overlap_merge_enabled, bool)
DTT_OLD_SETTER_(dtt_node_config_set_port_mapping, bool)
DTT_OLD_SETTER_(dtt_config_set_publisher_fail_topic_creation_on_startup_failure, bool)
DTT_OLD_SETTER_(dtt_config_set_bubble_merge_fail_topic_creation_on_startup_failure, bool)
DTT_OLD_SETTER_(dtt_config_set_overlap_merge_fail_topic_creation_on_startup_failure, bool)
DTT_OLD_SETTER_(dtt_config_set_dht_bootstrap, const char *)
DTT_OLD_SETTER_(dtt_config_set_dht_bind_address, const char *)
DTT_OLD_SETTER_(dtt_config_set_dht_port, uint16_t)
DTT_OLD_SETTER_(dtt_config_set_address_hints, int32_t)
DTT_OLD_SETTER_(dtt_node_config_set_relays, int32_t)
DTT_OLD_SETTER_(dtt_node_config_set_address_lookups, bool)
DTT_OLD_SETTER_(dtt_node_config_add_relay, const char *)
DTT_OLD_SETTER_(dtt_node_config_add_bind_address, const char *)
DTT_OLD_SETTER_(dtt_node_config_set_topics, const dtt_config_t *)
DTT_OLD_SETTER_(dtt_node_config_use_testnet, const char *)
#undef DTT_OLD_SETTER_

#ifdef __cplusplus
} /* extern "C" */
#endif

#endif /* DTT_OLD_H */
