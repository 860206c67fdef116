# The peer links between nodes. List every .c and .h file of this directory.
noinst_LIBRARIES += cluster/libcluster.a
cluster_libcluster_a_SOURCES = \
	cluster/address.c cluster/address.h \
	cluster/cluster.c cluster/cluster.h \
	cluster/frame.c cluster/frame.h \
	cluster/frame_reader.c cluster/frame_reader.h \
	cluster/inbound.c cluster/inbound.h \
	cluster/keepalive.c cluster/keepalive.h \
	cluster/link.c cluster/link.h \
	cluster/listener.c cluster/listener.h \
	cluster/lookup.c cluster/lookup.h \
	cluster/outq.c cluster/outq.h \
	cluster/peer.c cluster/peer.h \
	cluster/pulse.c cluster/pulse.h \
	cluster/refcount.h \
	cluster/relay.c cluster/relay.h \
	cluster/sock.c cluster/sock.h \
	cluster/tls.c cluster/tls.h \
	cluster/tls_io.c cluster/tls_io.h
