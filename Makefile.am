# This is the only Makefile for the tree. Each directory lists its files in its own files.mk, and this file contains
# the shared settings. Headers are included with their directory: "base/bytes.h", "raft/rlog.h", <raft.h>.

AM_CPPFLAGS = -I$(srcdir)/src -Isrc -I$(srcdir) $(RAFT_CPPFLAGS) -D_GNU_SOURCE -UNDEBUG
AM_CFLAGS = $(HF_CFLAGS) $(HF_HARDEN) $(HF_OPTIMIZE) $(HF_SANITIZE) -pthread \
	$(LIBEVENT_CFLAGS) $(OPENSSL_CFLAGS) $(YAJL_CFLAGS) $(LIBUV_CFLAGS) \
	$(ZLIB_CFLAGS) $(INIH_CFLAGS) $(EXPAT_CFLAGS) $(ISAL_CFLAGS) $(PCRE2_CFLAGS) $(RABBITMQ_CFLAGS) $(CHECK_CFLAGS)
AM_LDFLAGS = $(HF_LDFLAGS) $(HF_SANITIZE) -pthread

# With --with-profile, these flags apply to holdfastd and to each object in its profile. A function that differs from
# the profile fails the build. A function that the training did not call is optimized as if there were no profile.
PROFILE_CFLAGS = $(if $(wildcard $(basename $@).gcda)$(filter %/holdfastd,$@),-fprofile-use -fprofile-correction \
	-fprofile-partial-training -Werror=missing-profile -Werror=coverage-mismatch)

# Omit the "u" flag, which ar ignores with a warning when it creates deterministic archives.
ARFLAGS = cr

bin_PROGRAMS =
sbin_PROGRAMS =
noinst_LIBRARIES =
check_PROGRAMS =
check_LIBRARIES =
CLEANFILES =

# Each variable lists a directory's library followed by all of its dependencies, in link order. A library depends only
# on libraries that come after it.
BASE_LIBS = src/base/libbase.a $(YAJL_LIBS) $(OPENSSL_LIBS) $(ISAL_LIBS)
FILTER_LIBS = src/filter/libfilter.a src/encoding/libencoding.a $(BASE_LIBS)
QUEUE_LIBS = src/queue/libqueue.a $(FILTER_LIBS) $(PCRE2_LIBS)
RPC_LIBS = src/rpc/librpc.a $(QUEUE_LIBS)
BROKER_LIBS = src/broker/libbroker.a src/protocol/content/libcontent.a $(RPC_LIBS)
WEBSOCKET_LIBS = src/protocol/websocket/libwebsocket.a src/protocol/http/libhttp.a src/protocol/content/libcontent.a src/protocol/libprotocol.a $(RPC_LIBS) $(ZLIB_LIBS)
HTTP_LIBS = src/protocol/http/libhttp.a src/protocol/content/libcontent.a src/protocol/libprotocol.a $(RPC_LIBS) $(EXPAT_LIBS)
AMQP_LIBS = src/protocol/amqp/libamqp.a src/protocol/content/libcontent.a src/protocol/libprotocol.a $(RPC_LIBS)
AMQP091_LIBS = src/protocol/amqp091/libamqp091.a $(AMQP_LIBS)
SMQ_LIBS = src/protocol/smq/libsmq.a $(HTTP_LIBS)
SQS_LIBS = src/protocol/sqs/libsqs.a $(HTTP_LIBS)
SNS_LIBS = src/protocol/sns/libsns.a $(SQS_LIBS)
RLOG_LIBS = raft/librlog.a $(RAFT_LIBS) $(BASE_LIBS)
DISK_LIBS = raft/offline/libraft_offline.a raft/disk/libraft_disk.a $(RLOG_LIBS)
CLUSTER_LIBS = cluster/libcluster.a $(RLOG_LIBS) $(LIBUV_LIBS)
STORE_LIBS = src/store/disk/libstore_disk.a src/store/libstore.a $(QUEUE_LIBS)
GATEWAY_LIBS = src/gateway/libgateway.a $(BROKER_LIBS)
REPLICA_LIBS = src/replica/libreplica.a src/gateway/libgateway.a src/store/libstore.a raft/librlog.a $(RAFT_LIBS) $(BROKER_LIBS)
DIAGNOSTICS_LIBS = src/diagnostics/libdiagnostics.a $(BROKER_LIBS)
NET_LIBS = src/metrics/libmetrics.a src/net/libnet.a $(WEBSOCKET_LIBS) $(LIBEVENT_LIBS)
SERVER_LIBS = src/server/libserver.a src/admin/commands/libadmin_commands.a src/admin/libadmin.a src/command/libcommand.a src/node/libnode.a src/offline/liboffline.a \
	src/backup/libbackup.a src/metrics/libmetrics.a src/config/libconfig.a src/diagnostics/libdiagnostics.a src/auth/libauth.a \
	src/net/libnet.a src/replica/libreplica.a src/gateway/libgateway.a src/store/disk/libstore_disk.a src/store/libstore.a cluster/libcluster.a \
	raft/offline/libraft_offline.a raft/disk/libraft_disk.a raft/librlog.a $(RAFT_LIBS) \
	src/protocol/websocket/libwebsocket.a src/protocol/sns/libsns.a src/protocol/sqs/libsqs.a src/protocol/smq/libsmq.a \
	src/protocol/amqp091/libamqp091.a src/protocol/amqp/libamqp.a src/protocol/http/libhttp.a src/protocol/libprotocol.a \
	src/broker/libbroker.a src/protocol/content/libcontent.a src/rpc/librpc.a src/queue/libqueue.a src/filter/libfilter.a src/encoding/libencoding.a src/base/libbase.a \
	$(LIBEVENT_LIBS) $(LIBUV_LIBS) $(OPENSSL_LIBS) $(YAJL_LIBS) $(ZLIB_LIBS) $(INIH_LIBS) $(EXPAT_LIBS) $(ISAL_LIBS) $(PCRE2_LIBS)
CTL_LIBS = src/ctl/libctl.a src/ctl/commands/libctl_commands.a src/ctl/transport/libctl_transport.a src/ctl/cli/libcli.a \
	src/command/libcommand.a src/client/libclient.a src/rpc/librpc.a src/encoding/libencoding.a $(RABBITMQ_LIBS) $(BASE_LIBS) $(CURL_LIBS) $(EXPAT_LIBS) $(PCRE2_LIBS)
# A unit test links one of these lists, followed by $(UNIT_LIBS).

include $(srcdir)/src/base/files.mk
include $(srcdir)/src/encoding/files.mk
include $(srcdir)/src/filter/files.mk
include $(srcdir)/src/queue/files.mk
include $(srcdir)/src/rpc/files.mk
include $(srcdir)/src/command/files.mk
include $(srcdir)/src/protocol/files.mk
include $(srcdir)/src/broker/files.mk
include $(srcdir)/src/protocol/content/files.mk
include $(srcdir)/src/protocol/amqp/files.mk
include $(srcdir)/src/protocol/amqp091/files.mk
include $(srcdir)/src/protocol/http/files.mk
include $(srcdir)/src/protocol/smq/files.mk
include $(srcdir)/src/protocol/sqs/files.mk
include $(srcdir)/src/protocol/sns/files.mk
include $(srcdir)/src/protocol/websocket/files.mk
include $(srcdir)/raft/files.mk
include $(srcdir)/raft/disk/files.mk
include $(srcdir)/raft/offline/files.mk
include $(srcdir)/cluster/files.mk
include $(srcdir)/src/store/files.mk
include $(srcdir)/src/store/disk/files.mk
include $(srcdir)/src/gateway/files.mk
include $(srcdir)/src/replica/files.mk
include $(srcdir)/src/net/files.mk
include $(srcdir)/src/auth/files.mk
include $(srcdir)/src/diagnostics/files.mk
include $(srcdir)/src/config/files.mk
include $(srcdir)/src/metrics/files.mk
include $(srcdir)/src/backup/files.mk
include $(srcdir)/src/node/files.mk
include $(srcdir)/src/offline/files.mk
include $(srcdir)/src/console/files.mk
include $(srcdir)/src/admin/files.mk
include $(srcdir)/src/admin/commands/files.mk
include $(srcdir)/src/server/files.mk
include $(srcdir)/src/client/files.mk
include $(srcdir)/src/ctl/cli/files.mk
include $(srcdir)/src/ctl/transport/files.mk
include $(srcdir)/src/ctl/commands/files.mk
include $(srcdir)/src/ctl/files.mk
include $(srcdir)/tests/mutants/files.mk
include $(srcdir)/tests/unit/files.mk
include $(srcdir)/tests/trace/files.mk
include $(srcdir)/tests/sim/files.mk
include $(srcdir)/tests/model/files.mk
include $(srcdir)/tests/fuzz/files.mk
include $(srcdir)/tests/bench/files.mk
include $(srcdir)/tests/clients/files.mk
include $(srcdir)/tests/ordinary/files.mk
include $(srcdir)/tests/cron/files.mk
include $(srcdir)/tests/drills/files.mk
include $(srcdir)/tests/checks.mk
include $(srcdir)/deploy/files.mk

# Builds or lists all test programs. Use tests/run to run them.
.PHONY: test-programs list-test-programs
test-programs: $(check_PROGRAMS)
list-test-programs:
	@printf '%s\n' $(check_PROGRAMS)

# Installs every manual page in man/.
install-data-local:
	@for page in $(srcdir)/man/*.[1-9]; do \
	    test -f "$$page" || continue; \
	    section=$${page##*.}; \
	    $(MKDIR_P) "$(DESTDIR)$(mandir)/man$$section" || exit 1; \
	    $(INSTALL_DATA) "$$page" "$(DESTDIR)$(mandir)/man$$section/" || exit 1; \
	done

uninstall-local:
	@for page in $(srcdir)/man/*.[1-9]; do \
	    rm -f "$(DESTDIR)$(mandir)/man$${page##*.}/$${page##*/}"; \
	done
