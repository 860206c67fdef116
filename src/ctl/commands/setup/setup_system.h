/* Provides the file, process and network operations of the setup commands. All of them
 * block. A function that returns enum ctl_exit prints an error if it fails. */
#ifndef HF_CTL_COMMANDS_SETUP_SYSTEM_H
#define HF_CTL_COMMANDS_SETUP_SYSTEM_H

#include "base/user/owner.h"
#include "ctl/cli/options.h"
#include "ctl/commands/setup/setup_bundle.h"

#include <sys/types.h>

#define SETUP_PATH_BYTES 1024 /* The size of a buffer for the path of a directory. */

/* Returns true if the directory dir has an entry with this name. */
bool setup_exists(const char *dir, const char *name);
/* Reads the text file dir/name into the empty buffer out. A NUL follows the contents, which out->size
 * does not count. A missing file is an error. */
enum ctl_exit
setup_read(const struct options *o, const char *dir, const char *name, struct bytes *out) MUST_USE;
/* Replaces the file dir/name with text, atomically and durably. */
enum ctl_exit setup_write(const struct options *o,
                          const char *dir,
                          const char *name,
                          const char *text,
                          mode_t mode,
                          struct owner owner) MUST_USE;
/* Puts text into a file in memory, which child processes can open as ret_path. Returns a
 * descriptor that the caller closes, or -1 with errno set. */
int setup_share(const char *text, char ret_path[SETUP_NAME_BYTES]) MUST_USE;
/* Creates the directory and its missing parents with the given mode. */
enum ctl_exit setup_make_dirs(const struct options *o, const char *dir, mode_t mode) MUST_USE;
/* Locks dir against other setup commands until the caller closes *ret_fd. */
enum ctl_exit setup_lock(const struct options *o, const char *dir, int *ret_fd) MUST_USE;

/* Runs a shell command with input as its standard input, and returns true if it exits
 * with status 0. Stores the last line of its standard output and standard error in
 * ret_line. If the command runs longer than timeout_secs, ends it and its child
 * processes, describes the timeout in ret_line and returns false. 0 means no time limit. */
bool setup_run(const char *command,
               const char *input,
               uint64_t timeout_secs,
               char ret_line[OPTIONS_ERROR_BYTES]) MUST_USE;

/* Resolves host and writes its first address to ret_address. Sets ret_is_local if any of
 * its addresses belongs to this machine. Returns NULL, or a static description of the
 * failure. */
const char *
setup_resolve(const char *host, char ret_address[SETUP_NAME_BYTES], bool *ret_is_local) MUST_USE;
/* Returns true if another process listens on the TCP port. */
bool setup_is_port_used(unsigned port);
/* Returns true if the kernel provides IPv6 sockets. */
bool setup_has_ipv6(void);

struct probe {
    enum {
        PROBE_UNREACHABLE,
        PROBE_CLOSED,  /* The machine replied that nothing listens on the port. */
        PROBE_NOT_TLS, /* The port is open, but it presented no certificate. */
        PROBE_ANSWERED,
    } result;
    const char *error; /* For PROBE_UNREACHABLE: a static description of the cause. */
    X509 *cert;        /* For PROBE_ANSWERED. The caller frees it with X509_free(). */
    long verify_error; /* For PROBE_ANSWERED: X509_V_OK if the CA trusts cert. */
};

/* Connects to a TLS port and returns the certificate that it presents, which is verified
 * against ca_pem. Waits at most 5 seconds for each address of the host. */
struct probe setup_probe(const char *host, unsigned port, const char *ca_pem);

#endif
