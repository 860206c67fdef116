# Commands for those who run nodes: the control socket, members, backups, data directories, certificates.
noinst_LIBRARIES += src/ctl/node/libnode.a
src_ctl_node_libnode_a_SOURCES = \
	src/ctl/node/commands.h \
	src/ctl/node/admin_key.c src/ctl/node/admin_key.h \
	src/ctl/node/backup.c \
	src/ctl/node/cert.c src/ctl/node/cert.h \
	src/ctl/node/cert_commands.c \
	src/ctl/node/cert_show.c src/ctl/node/cert_show.h \
	src/ctl/node/cluster.c \
	src/ctl/node/control_client.c src/ctl/node/control_client.h \
	src/ctl/node/daemon.c src/ctl/node/daemon.h \
	src/ctl/node/data.c \
	src/ctl/node/https.c src/ctl/node/https.h \
	src/ctl/node/lists.c \
	src/ctl/node/runs.c \
	src/ctl/node/top.c
