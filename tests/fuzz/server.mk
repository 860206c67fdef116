# The fuzz targets of the admin port, the archive, backups, the configuration and the gateway.
check_PROGRAMS += tests/fuzz/fuzz-admin tests/fuzz/fuzz-archive tests/fuzz/fuzz-backup tests/fuzz/fuzz-command tests/fuzz/fuzz-config
check_PROGRAMS += tests/fuzz/fuzz-gateway

tests_fuzz_fuzz_backup_SOURCES = tests/fuzz/fuzz_backup.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_backup_LDADD = $(FUZZ_LIBS) $(SERVER_LIBS)
tests_fuzz_fuzz_backup_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_admin_SOURCES = tests/fuzz/fuzz_admin.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_admin_LDADD = $(FUZZ_LIBS) $(SERVER_LIBS)
tests_fuzz_fuzz_admin_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
tests_fuzz_fuzz_command_SOURCES = tests/fuzz/fuzz_command.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_command_LDADD = $(FUZZ_LIBS) $(SERVER_LIBS)
tests_fuzz_fuzz_command_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_config_SOURCES = tests/fuzz/fuzz_config.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_config_LDADD = $(FUZZ_LIBS) $(SERVER_LIBS)
tests_fuzz_fuzz_config_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_archive_SOURCES = tests/fuzz/fuzz_archive.c tests/fuzz/fuzz.h $(STORE_FIXTURE)
tests_fuzz_fuzz_archive_LDADD = $(FUZZ_LIBS) $(STORE_LIBS)
tests_fuzz_fuzz_archive_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_gateway_SOURCES = tests/fuzz/fuzz_gateway.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_gateway_LDADD = $(FUZZ_LIBS) $(GATEWAY_LIBS)
tests_fuzz_fuzz_gateway_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-peers
tests_fuzz_fuzz_peers_SOURCES = tests/fuzz/fuzz_peers.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_peers_LDADD = $(FUZZ_LIBS) $(SERVER_LIBS)
tests_fuzz_fuzz_peers_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

# The wrappers give the commands a broker in place of a replica.
check_PROGRAMS += tests/fuzz/fuzz-management
tests_fuzz_fuzz_management_SOURCES = tests/fuzz/fuzz_management.c tests/fuzz/fuzz.h \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_fuzz_fuzz_management_LDADD = $(FUZZ_LIBS) $(SERVER_LIBS)
tests_fuzz_fuzz_management_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) \
	-Wl,--wrap=control_dispatcher,--wrap=diagnostics_monitor,--wrap=node_members,--wrap=node_next_connection \
	-Wl,--wrap=replica_accepts_commands,--wrap=replica_batch_status,--wrap=replica_broker,--wrap=replica_get_status \
	-Wl,--wrap=replica_history_id,--wrap=replica_is_transferring,--wrap=replica_lead_count,--wrap=replica_state
